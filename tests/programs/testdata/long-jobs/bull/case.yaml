about: A Bull 3.12.1 worker on Redis that closes its queue on SIGTERM. As in the report, a task may take as long as the lock lasts. A stalled job is requeued in the second check.
build: npm install --silent --no-package-lock --no-audit --no-fund
probe: >-
  --backend redis --ttl 5s --longest-task 3s --load 'node load.js' -- node worker.js
