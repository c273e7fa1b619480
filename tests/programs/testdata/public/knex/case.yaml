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
  leader/interrupted/stuck: Too harsh. This is lock/any/stuck, in a run whose first crash came before the flag was committed.
  leader/canceled/stuck: Too harsh, likewise. The command does not handle SIGTERM.
  starting/late/stuck: >-
    True. The two rows of starting/late/late-work stay. _lockMigrations then updates both, and takes any count but 1
    for a held lock.
