about: A hand-written Lease elector, whose replicas each renew a heartbeat Lease beside the lock.
probe: >-
  --backend kubernetes --work '^rebalance' -- python3 leader.py {name}
bug:
  about: The leader counts its lease from the reply, so after a slow reply it works beyond the lease's end.
  file: leader.py
  replace: "sent + WORK_SECONDS"
  with: "time.monotonic() + WORK_SECONDS"
  title: '^A (late reply .*|slow network) lets a replica work without the lock'
