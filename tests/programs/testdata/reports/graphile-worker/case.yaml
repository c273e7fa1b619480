about: A Graphile Worker 0.13.0 runner on PostgreSQL. A dead worker's job stays locked for four hours, which cannot be shortened.
build: npm install --silent --no-package-lock --no-audit --no-fund
probe: >-
  --backend postgres --ttl 1s --task '^begin (\S+)' --done '^end (\S+)'
  --setup 'node_modules/.bin/graphile-worker --schema-only' --load 'node load.js' -- node worker.js
