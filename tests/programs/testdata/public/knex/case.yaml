about: The command migrate:latest of Knex 3.3.0 on MariaDB.
build: npm install --silent --no-package-lock --no-audit --no-fund
probe: >-
  --backend mariadb --work '^migration (begins|ends)' -- node_modules/.bin/knex migrate:latest
