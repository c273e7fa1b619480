about: A job in Node that polls for a key in etcd, and refreshes its lease before each step.
probe: >-
  --backend etcd --ttl 3s --task '^importing' -- node import.js
bug:
  about: A waiter compares the host's name instead of the lease, so all replicas on one host think that the lock is theirs.
  file: import.js
  replace: "kvs[0].lease === leaseId"
  with: "kvs[0].value.toString() === hostname()"
  title: '(runs again|do the same job), without any fault'
