about: A leader with several threads that print, and a cache and a membership heartbeat beside its lock.
probe: >-
  --backend redis --ttl 3s --work '^duty:' -- python3 service.py
bug:
  about: The duties go on until Redis says that the lock is lost, which a leader that is cut off never hears.
  file: service.py
  replace: "time.monotonic() < self.valid_until"
  with: "self.valid_until > 0"
  title: '^A (partition|lost request).* lets a replica work without the lock'
