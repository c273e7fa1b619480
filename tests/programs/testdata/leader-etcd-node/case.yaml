about: A leader in Node that holds an etcd key with a lease, and sends its own keep-alives.
probe: >-
  --backend etcd --ttl 3s --work '^invoice run' -- node leader.js
bug:
  about: The key is not attached to the lease, so it outlives its leader and nobody takes over.
  file: leader.js
  replace: ".lease(id)"
  with: ""
  title: '^A (crash|partition) leaves nobody working'
