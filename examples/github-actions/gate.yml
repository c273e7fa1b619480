# Tests a lock for two minutes on every change, and every night for half an hour, each time with
# seeds that no earlier run has tried. See docs/guides/ci.md.
#
# The lock is a program that locksim runs in the simulator with a real NATS server, like
# examples/natslock. A lock that is written against subjects.Env is tested by lock.yml instead.
name: lock gate
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * *"
# One run per branch at a time, or the later one would overwrite the other's findings.
concurrency:
  group: lock-gate-${{ github.ref }}
permissions:
  contents: read
jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      # Lockproof is not published as a module. Here it is a submodule in ./lockproof,
      # which go.mod names in a replace directive.
      - uses: actions/checkout@v6
        with:
          submodules: true
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
      - run: go -C lockproof install ./cmd/locksim
      - run: locksim init --build ./mylock --out bin
      # The NATS server for the simulator, which takes minutes to compile.
      - uses: actions/cache@v5
        with:
          path: ~/.cache/lockproof
          key: lockproof-programs-${{ hashFiles('**/go.sum') }}
      # The newest state of this branch, or else that of the default branch. A cache is never
      # changed, so each run saves one of its own.
      - uses: actions/cache/restore@v5
        with:
          path: .lockproof
          key: lockproof-gate-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: lockproof-gate-
      # --out, because an artifact may have no colon in its name.
      - run: >
          locksim gate --backend sim:nats --subject wasm:bin/mylock.wasm --out run
          --budget ${{ github.event_name == 'schedule' && '30m' || '2m' }}
      # Save even after a failure, so that the next run starts with it.
      - uses: actions/cache/save@v5
        if: always()
        with:
          path: .lockproof
          key: lockproof-gate-${{ github.run_id }}-${{ github.run_attempt }}
      - uses: actions/upload-artifact@v6
        if: failure()
        with:
          name: lockproof
          path: run*
