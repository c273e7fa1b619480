# Fails a pull request that makes a lock library more than 10% slower, or makes it send more than 10% more
# requests. The comparison is in the job summary. See docs/guides/ci.md.
name: speed
on: pull_request
permissions:
  contents: read
jobs:
  speed:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          ref: ${{ github.event.pull_request.base.sha }}
          path: old
      - uses: actions/checkout@v7
        with:
          path: new
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          cache-dependency-path: new/go.sum
      # Each adapter is built with the library beside it.
      - run: |
          go -C old build -o ../bin/old ./adapter
          go -C new build -o ../bin/new ./adapter
      # Pin a commit in place of main.
      - uses: lockproof/lockproof@main
        with:
          subject: exec:bin/new
          against: exec:bin/old
          max-regression: 10%
          backend: nats
