about: A shell job of two steps that runs under lockrun.
probe: >-
  --backend redis --ttl 3s --work '^index segment' -- sh service.sh {lock}
bug:
  about: The two steps are not quoted as one command, so the lock covers the first, and the second runs without it.
  file: service.sh
  replace: |-
    exec lockrun --backend redis --lock "$1" --ttl 3s -- sh -c 'sh indexer.sh recover && exec sh indexer.sh follow'
  with: |-
    lockrun --backend redis --lock "$1" --ttl 3s -- sh indexer.sh recover && exec sh indexer.sh follow
  title: 'works without the lock, with no fault'
