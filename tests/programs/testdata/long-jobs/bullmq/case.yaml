about: A BullMQ 1.50.5 worker and queue scheduler on Redis, which close on SIGTERM. A stalled job is requeued in the second check.
build: npm install --silent --no-package-lock --no-audit --no-fund
probe: >-
  --backend redis --ttl 5s --load 'node load.js' -- node worker.js
