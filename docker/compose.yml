# The stores that Lockproof is tried on, each for tests only: in memory, on
# loopback, without passwords. The images are those of internal/servers/container/images.go; a test
# compares the two. Nothing is kept: `docker compose down` leaves no volume.
#
#   docker compose -f docker/compose.yml up --detach --wait dynamodb
#   export LOCKPROOF_DYNAMODB_ENDPOINT=http://127.0.0.1:8000
#   docker compose -f docker/compose.yml down
services:
  nats:
    image: nats:2.15.0-alpine
    command: ["nats-server", "-js", "-sd", "/data", "-m", "8222"]
    ports: ["127.0.0.1:4222:4222"]
    tmpfs: ["/data"]
    healthcheck:
      test: ["CMD", "wget", "-q", "-O", "/dev/null", "http://127.0.0.1:8222/healthz"]
      interval: 2s
      timeout: 5s
      retries: 30

  dynamodb:
    image: amazon/dynamodb-local:2.6.1
    command: ["-Xmx256m", "-Djava.library.path=DynamoDBLocal_lib", "-jar", "DynamoDBLocal.jar", "-inMemory", "-sharedDb", "-disableTelemetry"]
    ports: ["127.0.0.1:8000:8000"]
    healthcheck:
      # It answers a request that is none with 400, which is an answer.
      test: ["CMD", "curl", "-s", "-o", "/dev/null", "http://127.0.0.1:8000/"]
      interval: 2s
      timeout: 5s
      retries: 30

  mongodb:
    image: mongo:8.0.17
    command: ["mongod", "--replSet", "rs0", "--bind_ip_all", "--setParameter", "ttlMonitorSleepSecs=1"]
    ports: ["127.0.0.1:27017:27017"]
    tmpfs: ["/data/db", "/data/configdb"]
    healthcheck:
      # The first look makes it a replica set of one, under the address at which
      # it is seen from this machine. Healthy is when it takes writes.
      test:
        - CMD
        - mongosh
        - --quiet
        - --eval
        - >-
          try { rs.status() } catch (e) { rs.initiate({_id: "rs0", members: [{_id: 0, host: "127.0.0.1:27017"}]}) }
          if (!db.hello().isWritablePrimary) { quit(1) }
      interval: 2s
      timeout: 10s
      retries: 30

  firestore:
    image: gcr.io/google.com/cloudsdktool/google-cloud-cli:587.0.0-emulators@sha256:8d8573471c489a409f03891d2c24d177fa531276184f7002b9a2d853d1b3ed54
    command: ["gcloud", "emulators", "firestore", "start", "--host-port=0.0.0.0:8080"]
    ports: ["127.0.0.1:8080:8080"]
    healthcheck:
      test: ["CMD", "curl", "-s", "-f", "-o", "/dev/null", "http://127.0.0.1:8080/"]
      interval: 2s
      timeout: 5s
      retries: 60
