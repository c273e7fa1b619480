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
  # The stages of ".ci/run full" that ci.yml runs only in part, or not at all, the corpus
  # of reported bugs and the ordinary programs.
  full:
    strategy:
      fail-fast: false
      matrix:
        stages: [servers unit, servers race, servers examples, servers smoke, fuzz spec kits release, corpus, programs]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          cache: full
      - env:
          STAGES: ${{ matrix.stages }}
        run: xargs .ci/run full <<<"$STAGES"

  # Input that no earlier night has tried. A failed test prints its seed.
  seeds:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          cache: full
      - run: go run ./cmd/locksim run --seed random --budget 30m --out runs/seeds
      - if: ${{ !cancelled() }}
        run: LOCKPROOF_SEED=$((GITHUB_RUN_NUMBER * 100000000)) LOCKPROOF_FUZZ_TIME=200000x .ci/run unit fuzz
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: seeds
          path: |
            runs
            **/testdata/fuzz
            **/testdata/rapid

  # It reports in its log, and does not fail for a survivor.
  mutants:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache-dependency-path: tools/go.sum
      - run: make mutants

  # The published images of the servers, and a Kubernetes cluster with controllers.
  docker:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    env:
      LOCKPROOF_DOCKER: require
      LOCKPROOF_FULL: "1"
      LOCKPROOF_REQUIRE: docker,nats,dynamodb,mongodb,firestore,kubernetes,kind
      COMPOSE_FILE: docker/compose.yml
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache-dependency-path: "**/go.sum"
      - run: go install ./cmd/locksim ./cmd/lockproof-full ./cmd/lockrun
      - run: go install sigs.k8s.io/kind@v0.30.0
      - run: docker compose pull --quiet
      - run: locksim doctor --install kind # its image; each command below creates a cluster
      - name: Test the containers that Lockproof starts
        run: |
          go test ./internal/servers/container -timeout 20m -run '^Test(Container|EachImage|Image)'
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
        run: go test ./tests/conformance -timeout 30m -run '^TestAllBackends$/^(nats|dynamodb|mongodb|docstore-.*|kubernetes.*)$'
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
          GOWORK=off go -C client-go get k8s.io/client-go@v0.38.0
          GOWORK=off go -C client-go build -mod=mod -o adapter main.go
          locksim probe --backend kind --subject exec:client-go/adapter --ttl 3s --only A.acquire --out runs/adapter
          # shellcheck disable=SC2016
          locksim probe --backend kind --ttl 2s --work '^tick' --only leader/0/partition --out runs/application -- \
            lockrun --backend kubernetes --lock '{lock}' --ttl 2s -- sh -c 'while sleep 0.1; do echo tick; done'
      - name: Check that no cluster is left
        run: test -z "$(kind get clusters)"
      - if: failure()
        run: docker compose logs --tail 200
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: docker
          path: runs
