name: Lockproof
description: Probes a distributed lock or an application with locksim, and fails unless the verdict is ok, or compares the speed of two versions of a lock. Needs a Linux runner.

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
  against:
    description: An earlier version of the subject. The action then does not probe, but fails if the subject is slower or sends more requests (lockbench peers).
    default: ""
  max-regression:
    description: With against, how much worse the subject may be.
    default: 10%
  args:
    description: More flags for locksim probe or lockbench peers, separated by white space, such as "--env NAME" to pass a variable to the application. Quotes are not interpreted.
    default: ""
  build:
    description: A shell command to run first, with locksim and lockbench in PATH, such as "locksim init --out bin --build mylock".
    default: ""

runs:
  using: composite
  steps:
    - id: plan
      shell: bash
      env:
        INPUT_BACKEND: ${{ inputs.backend }}
      run: '"$GITHUB_ACTION_PATH/.ci/action" plan'
    # setup-go changes the rest of the job. So a job that has Go keeps it, and its go command fetches ours.
    - if: steps.plan.outputs.go == 'install'
      uses: actions/setup-go@v7
      with:
        go-version: "1.27"
        cache: false
    - if: steps.plan.outputs.conda == 'install'
      uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
        generate-run-shell: false
    - if: steps.plan.outputs.java == 'install'
      id: java
      uses: actions/setup-java@v6
      with:
        distribution: temurin
        java-version: "25"
        set-default: false
        overwrite-settings: false
    # A cache cannot be changed, so its key ends with the large programs that it has. The fullest is preferred.
    - id: cache
      uses: actions/cache/restore@v6
      with:
        path: ${{ runner.temp }}/lockproof
        key: ${{ steps.plan.outputs.key }}-lockproof-full-lockrun
        restore-keys: |
          ${{ steps.plan.outputs.key }}-lockproof-full
          ${{ steps.plan.outputs.key }}-lockrun
          ${{ steps.plan.outputs.key }}
    - name: Build locksim
      shell: bash
      run: '"$GITHUB_ACTION_PATH/.ci/action" install'
    - name: Test the lock
      id: probe
      shell: bash
      env:
        INPUT_SUBJECT: ${{ inputs.subject }}
        INPUT_COMMAND: ${{ inputs.command }}
        INPUT_WORK: ${{ inputs.work }}
        INPUT_BACKEND: ${{ inputs.backend }}
        INPUT_BASELINE: ${{ inputs.baseline }}
        INPUT_AGAINST: ${{ inputs.against }}
        INPUT_MAX_REGRESSION: ${{ inputs.max-regression }}
        INPUT_ARGS: ${{ inputs.args }}
        INPUT_BUILD: ${{ inputs.build }}
        SERVER_JAVA_HOME: ${{ steps.java.outputs.path }}
      run: '"$GITHUB_ACTION_PATH/.ci/action" probe'
    - if: always() && steps.probe.outputs.folder != ''
      uses: actions/upload-artifact@v7
      with:
        name: ${{ steps.probe.outputs.folder }}
        path: ${{ steps.probe.outputs.folder }}
        if-no-files-found: ignore
    # Only the probe shows which programs are needed. actions/cache would save nothing after a violation.
    - if: ${{ !cancelled() && steps.probe.outputs.folder != '' }}
      id: keep
      shell: bash
      env:
        KEY: ${{ steps.plan.outputs.key }}
      run: '"$GITHUB_ACTION_PATH/.ci/action" keep'
    - if: ${{ !cancelled() && steps.keep.outputs.key != '' && steps.keep.outputs.key != steps.cache.outputs.cache-matched-key }}
      uses: actions/cache/save@v6
      with:
        path: ${{ runner.temp }}/lockproof
        key: ${{ steps.keep.outputs.key }}
