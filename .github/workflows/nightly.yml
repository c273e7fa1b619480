name: nightly
on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: nightly
env:
  LOCKPROOF_DOCKER: "off"

jobs:
  full:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          cache: full
      - run: .ci/run full

  list:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      stages: ${{ steps.list.outputs.stages }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          cache: false
      - id: list
        shell: bash # with pipefail
        run: .ci/run nightly | jq --raw-input --null-input --raw-output '"stages=" + ([inputs] | tojson)' >>"$GITHUB_OUTPUT"

  # They wait for "full", even if it fails, since they start from the caches that it saves.
  stage:
    name: ${{ matrix.stage }}
    needs: [full, list]
    if: ${{ !cancelled() && needs.list.result == 'success' }}
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(needs.list.outputs.stages) }}
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          cache: full
      - env:
          STAGE: ${{ matrix.stage }}
        run: .ci/run "$STAGE"
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: stage-${{ strategy.job-index }} # a name cannot have a colon
          path: |
            runs
            **/testdata/fuzz
            **/testdata/rapid

  # The published images of the servers, and a Kubernetes cluster with controllers.
  docker:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    env:
      LOCKPROOF_DOCKER: require
      LOCKPROOF_FULL: "1"
      LOCKPROOF_REQUIRE: docker,nats,dynamodb,mongodb,firestore,kubernetes,kind
      COMPOSE_FILE: docker/compose.yml
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
      - run: go install ./cmd/locksim ./cmd/lockproof-full ./cmd/lockrun
      - run: .ci/install-kind
      - run: docker compose pull --quiet
      - run: locksim doctor --install kind # its image; each command below creates a cluster
      - name: Test the containers that Lockproof starts
        run: |
          go test -tags sdk ./internal/servers/container -timeout 20m -run '^Test(Container|EachImage|Image)'
          locksim doctor --start --timeout 20m dynamodb mongodb docstore-firestore kind
      - name: Start the services of compose.yml
        run: |
          docker compose up --detach --wait
          cat >>"$GITHUB_ENV" <<END
          LOCKPROOF_NATS_URL=nats://127.0.0.1:4222
          LOCKPROOF_DYNAMODB_ENDPOINT=http://127.0.0.1:8000
          LOCKPROOF_MONGODB_URL=mongodb://127.0.0.1:27017/?replicaSet=rs0
          LOCKPROOF_FIRESTORE_HOST=127.0.0.1:8080
          END
      - name: Test the store contract
        run: go test -tags sdk ./tests/conformance -timeout 30m -run '^TestAllBackends$/^(nats|dynamodb|mongodb|docstore-.*|kubernetes.*)$'
      - name: Run the reference lock with faults
        run: |
          locksim run --backend nats,dynamodb,kind --out runs/stores
          for backend in mongodb docstore-firestore kubernetes-annotation; do
            locksim run --backend "$backend" --duration 30s --out "runs/$backend"
          done
      - name: Probe an adapter and an application on kind
        run: |
          locksim init go client-go
          cp adapters/libraries/client-go/main.go client-go
          go -C client-go get k8s.io/client-go@v0.38.0
          go -C client-go build -mod=mod -o adapter main.go
          locksim probe --backend kind --subject exec:client-go/adapter --ttl 3s --only A.acquire --out runs/adapter
          # shellcheck disable=SC2016
          locksim probe --backend kind --ttl 2s --work '^tick' --only leader/0/partition --out runs/application -- \
            lockrun --backend kubernetes --lock '{lock}' --ttl 2s -- sh -c 'while sleep 0.1; do echo tick; done'
      - name: Check that no cluster is left
        run: test -z "$(kind get clusters)"
      - if: failure()
        run: docker compose logs --tail 200
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: docker
          path: runs
