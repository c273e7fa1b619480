# golangci-lint, in the version that .ci/run installs. A linter is here because it finds
# mistakes in this code, not because it has opinions; each exclusion says why.
version: "2"

run:
  timeout: 30m # with an empty cache it compiles every SDK first
  build-tags: [sdk]

linters:
  default: none
  enable:
    - bodyclose
    - copyloopvar
    - errcheck
    - errname
    - errorlint
    - funlen
    - gocritic
    - govet
    - ineffassign
    - misspell
    - nolintlint
    - revive
    - staticcheck
    - unconvert
    - unused
    - usestdlibvars
  settings:
    funlen:
      lines: 70
      statements: -1 # lines are what a reader scrolls through
      ignore-comments: true
    gocritic:
      enabled-tags: [diagnostic]
      disabled-checks:
        - deferInLoop # does not see that the loop is left in the same branch
        - evalOrder # guesses that a method changes its receiver
    govet:
      enable-all: true
      disable:
        - fieldalignment # fields are ordered for readers
        - shadow # err in an inner block is the usual way to write Go
    errcheck:
      exclude-functions:
        - (*bufio.Writer).Write # its error stays, and Flush returns it
    errorlint:
      errorf: false # a cause is left unwrapped where it must not make an error look definite
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
          arguments:
            - allow-types-before: "*task,*Node,testing.TB,*testing.T,*testing.B"
        - name: context-keys-type
        - name: dot-imports
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: exported
        - name: increment-decrement
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: superfluous-else
        - name: time-naming
        - name: unexported-return
        - name: var-declaration
    staticcheck:
      checks:
        - all
        - -ST1000 # package comments: revive asks for them
        - -ST1003 # initialisms: revive's exported rule is enough
        - -ST1005 # messages that begin with the name of a field, as the user wrote it
        - -QF* # rewritings of what is right already
  exclusions:
    generated: lax
    presets:
      - std-error-handling # fmt.Fprint to a terminal and Close of what was only read
    rules:
      - path: _test\.go
        linters: [funlen] # a table of cases is long and not complicated
      - path: _test\.go
        linters: [errorlint] # a test may ask for the very error, unwrapped
      - path: _test\.go
        linters: [errcheck]
        text: \.Stop. is not checked # a deferred clean-up; goleak sees what stays behind
      - path: _test\.go
        linters: [bodyclose] # made-up answers are closed by the client that reads them
      - path: example.*_test\.go
        linters: [gocritic]
        text: exitAfterDefer # log.Fatal keeps an example short
      - path: internal/live/runtime_test\.go
        linters: [staticcheck]
        text: SA4000 # two draws of one random source must differ

formatters:
  enable:
    - gofmt

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
