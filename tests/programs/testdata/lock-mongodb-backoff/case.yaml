about: A lock in a MongoDB document with a fixed lease, whose waiters back off exponentially with jitter.
probe: >-
  --backend mongodb --ttl 2s --subject 'exec:python3 adapter.py'
bug:
  about: Expiry is judged by each client's wall clock, so a client whose clock is ahead takes a lock that is held.
  file: mongolock.py
  replace: '"$$NOW"'
  with: "bson.DatetimeMS(int(time.time() * 1000))"
  title: '^A wrong clock gives two holders'
