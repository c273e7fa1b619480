about: The command migrate:latest of Knex 3.3.0 on MariaDB.
build: npm install --silent --no-package-lock --no-audit --no-fund
probe: >-
  --backend mariadb --work '^migration (begins|ends)' -- node_modules/.bin/knex migrate:latest
judged:
  starting/late/late-work: >-
    True. _insertLockRowIfNeeded checks and then inserts, so two first runs create two rows, and each locks one.
  together/no-fault/replica-fails: >-
    True. ensureTable checks for its tables and then creates them without a lock, so one of two first runs fails.
  lock/any/stuck: >-
    Too harsh, because unlocking by hand is documented. The lock is a flag that never expires, and MariaDB commits it at
    the first change of the schema.
