about: A migration that waits for an advisory lock, and works in transactions on the lock's connection.
probe: >-
  --backend postgres --ttl 3s --task 'UPDATE accounts' --setup 'psql -f schema.sql' -- python3 migrate.py
bug:
  about: The version is read before the lock is taken, so a replica that waited applies the migrations again.
  file: migrate.py
  replace: "conn.execute(\"SELECT pg_advisory_lock(%s)\", [LOCK_ID])\n        applied = current_version(conn)"
  with: "applied = current_version(conn)\n        conn.execute(\"SELECT pg_advisory_lock(%s)\", [LOCK_ID])"
  title: 'finished job runs again, without any fault'
