about: The command migrate:latest of Knex 3.3.0 on MariaDB.
build: npm install --silent --no-package-lock --no-audit --no-fund
probe: >-
  --backend mariadb --task '^migration begins' --done '^migration ends' -- node_modules/.bin/knex migrate:latest
judged:
  task/late/ran-twice: >-
    True. _insertLockRowIfNeeded checks and then inserts, so two first runs create two rows, and each locks one.
  task/no-fault/replica-fails: >-
    True. ensureTable checks for its tables and then creates them without a lock, so one of two first runs fails.
  task/any/stuck: >-
    Too harsh, because unlocking by hand is documented. The lock is a flag that never expires, and MariaDB commits it at
    the first change of the schema.
  task/crashed/stuck: Too harsh. This is task/any/stuck, in a run whose first crash came before the flag was committed.
  task/interrupted/stuck: Too harsh, likewise.
  task/canceled/stuck: Too harsh, likewise. The command does not handle SIGTERM.
  task/late/stuck: >-
    True. The two rows of task/late/ran-twice stay. _lockMigrations then updates both, and takes any count but 1
    for a held lock.
