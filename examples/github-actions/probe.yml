# Probes a lock library on a real server, on every change. The verdict is in the job summary, and
# the reports are in an artifact. See docs/guides/ci.md.
name: probe
on: [push, pull_request]
permissions:
  contents: read
jobs:
  probe:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: pip install redis
      # Pin a commit in place of main: a later version may have new probes.
      - uses: lockproof/lockproof@main
        with:
          # The adapter that "locksim init python" wrote, with your library in it.
          subject: exec:python3 adapter/adapter.py
          backend: redis
          # To accept known findings: baseline: adapter/known.txt
