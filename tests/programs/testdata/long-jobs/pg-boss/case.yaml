about: A pg-boss 9.0.3 worker on PostgreSQL that stops gracefully on SIGTERM. Jobs expire after 3 s, which a maintenance job that is itself polled notices up to 3 s later.
build: npm install --silent --no-package-lock --no-audit --no-fund
probe: >-
  --backend postgres --ttl 6s --setup 'node schema.js' --load 'node load.js' -- node worker.js
