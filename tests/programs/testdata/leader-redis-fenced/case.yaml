about: A leader in Node that passes a fencing token with each read and write of its results.
probe: >-
  --backend redis --ttl 2s --work 'results.* -> [1-9]' -- node leader.mjs
bug:
  about: The release is a plain DEL, so a former leader that steps down frees its successor's lock.
  file: leader.mjs
  replace: "redis.eval(RELEASE, 1, LOCK, owner)"
  with: "redis.del(LOCK)"
  title: "overwrites a valid lease|frees? its successor's lock"
