about: A gocron 2.12.3 scheduler with its Redis locker, and a job every second that may outlast the lock and must not overlap itself.
build: go build -buildvcs=false -o scheduler .
probe: >-
  --backend redis --ttl 2s --delivery at-most-once --exclusive --longest-task 6s -- ./scheduler
shown: task/slow/overlap
