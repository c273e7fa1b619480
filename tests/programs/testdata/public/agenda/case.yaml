about: An Agenda 6.2.6 worker on MongoDB, with jobs that are due at once.
build: npm install --silent --no-package-lock --no-audit --no-fund
probe: >-
  --backend mongodb --ttl 4s --task '^begin (\S+)' --done '^end (\S+)'
  --load 'node load.mjs' -- node worker.mjs
judged:
  task/clock/ran-twice: >-
    True. JobProcessor judges another worker's lockedAt by its own wall clock, so a fast clock takes a running job.
