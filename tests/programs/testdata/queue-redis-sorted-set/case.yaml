about: A worker in Node that leases jobs in a sorted set for a pool of three, and backs off when it polls or acknowledges.
probe: >-
  --backend redis --ttl 4s --task '^\[(\S+)\] rendering' --done '^\[(\S+)\] rendered'
  --load 'sh enqueue.sh' -- node worker.js
bug:
  about: The claim removes the job instead of postponing it, so a crash during the work loses it.
  file: worker.js
  replace: "redis.call('ZADD', KEYS[1], now + ARGV[2], job)"
  with: "redis.call('ZREM', KEYS[1], job)"
  title: '^A crash during a task loses a task'
