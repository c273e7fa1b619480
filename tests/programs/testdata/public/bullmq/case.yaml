about: A BullMQ 6.9.0 worker on Redis.
build: npm install --silent --no-package-lock --no-audit --no-fund
probe: >-
  --backend redis --ttl 4s --task '^begin (\S+)' --done '^end (\S+)'
  --load 'node load.mjs' -- node worker.mjs
