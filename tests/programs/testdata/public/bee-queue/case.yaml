about: A Bee-Queue 2.0.0 worker on Redis.
build: npm install --silent --no-package-lock --no-audit --no-fund
probe: >-
  --backend redis --ttl 5s --task '^begin (\S+)' --done '^end (\S+)'
  --load 'node load.mjs' -- node worker.mjs
