about: A gocron 2.16.1 scheduler with its Redis locker, and a job every second. An interrupted job is not repeated, so there is no --done.
build: go build -buildvcs=false -o scheduler .
probe: >-
  --backend redis --ttl 1s --task '^begin (\S+)' -- ./scheduler
shown: task/no-fault/ran-twice
