name: Set up
description: Installs Go and what .ci/run needs on Ubuntu, and restores the caches.

inputs:
  cache:
    description: The name of the caches. Jobs that build different things need different names.
    required: true

runs:
  using: composite
  steps:
    - uses: actions/setup-go@v7
      with:
        go-version: "1.27"
        cache: false
    - uses: actions/setup-java@v6
      with:
        distribution: temurin
        java-version: "25"
    # The system's Python does not let pip install packages.
    - uses: actions/setup-python@v7
      with:
        python-version: "3.15"
    - uses: actions/setup-node@v7
      with:
        node-version: "26"
    # Kubernetes, etcd, MongoDB, Consul and SeaweedFS come from conda-forge.
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
        generate-run-shell: false
    # .ci/run installs packages only as root.
    - shell: bash
      run: |
        sudo apt-get update -q
        sudo apt-get install -q -y --no-install-recommends pgbouncer postgresql redis-server shellcheck zookeeper
    - uses: actions/cache@v6
      with:
        path: |
          ~/.cache/go-build
          ~/.cache/lockproof
          ~/.cache/lockproof-ci
          ~/go/pkg/mod
        key: ${{ inputs.cache }}-${{ hashFiles('go.sum', '.ci/run') }}
        restore-keys: ${{ inputs.cache }}-
