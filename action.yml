name: Lockproof
description: Probes a distributed lock or an application with locksim, and fails unless the verdict is ok. Needs a Linux runner.

inputs:
  subject:
    description: The lock under test, such as "exec:python3 adapter.py". It runs in the workspace.
    default: ""
  command:
    description: In place of subject, the command of an application that must be a singleton. Quotes group words, as in a shell.
    default: ""
  work:
    description: With command, a regular expression for the lines of output or the requests that are its work.
    default: ""
  backend:
    description: The server, such as redis, postgres, dynamodb, kubernetes, tcp://HOST:PORT or none.
    required: true
  baseline:
    description: A file that lists accepted findings, as written by locksim probe --update-baseline.
    default: ""
  args:
    description: More flags for locksim probe, separated by white space, such as "--env NAME" to pass a variable to the application. Quotes are not interpreted.
    default: ""
  build:
    description: A shell command to run first, with locksim and lockbench in PATH, such as "locksim init --out bin --build mylock".
    default: ""

runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6
      with:
        go-version: "1.27"
        cache: false
    - id: source
      shell: bash
      run: '"$GITHUB_ACTION_PATH/.ci/action" hash'
    # Restored and saved in separate steps, since actions/cache saves nothing if the job fails.
    - id: cache
      uses: actions/cache/restore@v5
      with:
        path: ${{ runner.temp }}/lockproof
        key: locksim-${{ runner.os }}-${{ runner.arch }}-${{ steps.source.outputs.hash }}
    - name: Build locksim
      shell: bash
      run: '"$GITHUB_ACTION_PATH/.ci/action" install'
    - if: steps.cache.outputs.cache-hit != 'true'
      uses: actions/cache/save@v5
      with:
        path: ${{ runner.temp }}/lockproof
        key: ${{ steps.cache.outputs.cache-primary-key }}
    - name: Probe the lock
      id: probe
      shell: bash
      env:
        INPUT_SUBJECT: ${{ inputs.subject }}
        INPUT_COMMAND: ${{ inputs.command }}
        INPUT_WORK: ${{ inputs.work }}
        INPUT_BACKEND: ${{ inputs.backend }}
        INPUT_BASELINE: ${{ inputs.baseline }}
        INPUT_ARGS: ${{ inputs.args }}
        INPUT_BUILD: ${{ inputs.build }}
      run: '"$GITHUB_ACTION_PATH/.ci/action" probe'
    - if: always() && steps.probe.outputs.folder != ''
      uses: actions/upload-artifact@v6
      with:
        name: ${{ steps.probe.outputs.folder }}
        path: ${{ steps.probe.outputs.folder }}
        if-no-files-found: ignore
