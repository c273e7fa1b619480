# Tests a lock library under random faults for half an hour every night, each time with new seeds.
# The log has the command that repeats the run. See docs/guides/ci.md.
name: nightly
on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:
permissions:
  contents: read
env:
  # The adapter that "locksim init python" wrote, with your library in it.
  SUBJECT: exec:python3 adapter/adapter.py
  BACKEND: redis
jobs:
  seeds:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: pip install redis
      # The action runs the probes, and leaves locksim and the server installed.
      - uses: lockproof/lockproof@main
        with:
          subject: ${{ env.SUBJECT }}
          backend: ${{ env.BACKEND }}
      - run: locksim run --backend "$BACKEND" --subject "$SUBJECT" --seed random --budget 30m --out run
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: seeds
          path: run
