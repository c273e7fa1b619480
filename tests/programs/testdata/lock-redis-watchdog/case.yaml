about: A lock in Redis with a pool of connections, a watchdog that renews it, and fencing tokens.
probe: >-
  --backend redis --ttl 2s --subject 'exec:python3 adapter.py'
bug:
  about: The expiry is left to the watchdog's first renewal, so a holder that crashes before it keeps the lock for ever.
  file: redislock.py
  replace: "'NX', 'PX', ARGV[2])"
  with: "'NX')"
  title: '^A crash leaves the lock stuck'
