# Builds the programs and the adapter kits. ".ci/run snapshot" tries it without publishing.
version: 2
project_name: lockproof

before:
  hooks:
    - rm -rf bin/kits
    - .ci/kits {{ .Tag }} bin/kits
    - sh -c '.ci/notices >bin/THIRD_PARTY_NOTICES.txt'

builds:
  - &program
    id: locksim
    main: ./cmd/locksim
    binary: locksim
    targets: [linux_amd64, linux_arm64, darwin_amd64, darwin_arm64, windows_amd64]
    env: [CGO_ENABLED=0]
    # The workers of a sweep compare their commits, which -buildvcs records.
    flags: [-trimpath, -buildvcs=true]
    # -w discards the debug information, so do not spend time on generating it.
    gcflags: [all=-dwarf=false]
    ldflags: ["-s -w -X github.com/lockproof/lockproof/internal/version.Release=v{{ .Version }}"]
    mod_timestamp: "{{ .CommitTimestamp }}"
  - <<: *program
    id: lockbench
    main: ./cmd/lockbench
    binary: lockbench
  - <<: *program
    id: lockproof-full
    main: ./cmd/lockproof-full
    binary: lockproof-full
  - <<: *program
    id: lockrun
    main: ./cmd/lockrun
    binary: lockrun

archives:
  - formats: [tar.gz]
    format_overrides:
      - goos: windows
        formats: [zip]
    files:
      - LICENSE
      - README.md
      - CHANGELOG.md
      - { src: bin/THIRD_PARTY_NOTICES.txt, strip_parent: true }

checksum:
  name_template: checksums.txt
  extra_files: &kits
    - glob: bin/kits/*

# CHANGELOG.md is written by hand.
changelog:
  disable: true

release:
  draft: true
  prerelease: auto
  extra_files: *kits
