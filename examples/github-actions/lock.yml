# Tests a lock for five minutes on every push. See docs/guides/go-locks.md.
#
# On a violation, go test prints the property,
# the smallest run that breaks it, its requests, and the line
# that reruns it. The HTML report is kept as an artifact.
name: lock
on: [push, pull_request]
permissions:
  contents: read
jobs:
  lock:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
      # After the probes, seven subtests take forty seconds each. The package must come
      # before any -locktest flag, or go test tests the current directory instead.
      - run: go test ./mylock -timeout 20m -artifacts -outputdir "$PWD" -locktest.budget=40s
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: lockproof
          path: _artifacts
