# The image of locksim for examples/kubernetes:
#
#   docker build -f docker/locksim/Dockerfile -t registry.example.com/locksim .
#
# The folder .git must be in the build context: workers refuse to join a sweep that was begun by
# another commit, and the commit is read from there.
FROM golang:1.27 AS build
WORKDIR /src
COPY . .
RUN CGO_ENABLED=0 go build -buildvcs=true -o /locksim ./cmd/locksim

# It has the certificates for servers with TLS, and a home for run folders.
FROM gcr.io/distroless/static-debian13:nonroot
COPY --from=build /locksim /usr/local/bin/locksim
WORKDIR /home/nonroot
ENTRYPOINT ["locksim"]
