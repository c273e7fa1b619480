about: The Migrator of Kysely 0.29.10 on MariaDB, with the Node.js 22 that it needs.
build: micromamba create -q -y -p ./nodejs -c conda-forge nodejs=22 && npm install --silent --no-package-lock --no-audit --no-fund
probe: >-
  --backend mariadb --task '^migration begins' --done '^migration ends' -- nodejs/bin/node migrate.mjs
