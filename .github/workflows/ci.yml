name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  linux:
    runs-on: ubuntu-latest
    timeout-minutes: 60 # without caches, it first compiles all SDKs and linters
    env:
      # Servers run as child processes, which tests can restart. nightly.yml tests Docker and kind.
      LOCKPROOF_DOCKER: "off"
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          cache: ci
      - run: .ci/run

  portable:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
      - run: go build -o bin/ ./cmd/locksim ./cmd/lockbench ./cmd/lockproof-full ./cmd/lockrun
      - run: bin/locksim run --seeds 50
      - run: bin/locksim replay doclock-same-id || [[ $? -eq 1 ]]
      - run: bin/locksim doctor --start memory nats docstore-mem
      - run: bin/lockbench --version
      # On Windows, lockrun cannot run a command.
      - if: runner.os != 'Windows'
        run: bin/lockrun --backend file --namespace "$(mktemp -d)" --lock smoke -- true

  action:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./
        with:
          subject: exec:python3 adapters/python/adapter.py
          backend: none
          args: --only hold
