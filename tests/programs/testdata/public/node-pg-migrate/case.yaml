about: The command up of node-pg-migrate 9.0.0 on PostgreSQL, waiting for its lock.
build: npm install --silent --no-package-lock --no-audit --no-fund
probe: >-
  --backend postgres --task '^migration begins' --done '^migration ends' -- node_modules/.bin/node-pg-migrate up --advisory-lock-mode wait
