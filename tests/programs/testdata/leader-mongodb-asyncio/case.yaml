about: A leader with asyncio whose standbys watch a version in MongoDB, and trust no wall clock.
probe: >-
  --backend mongodb --ttl 3s --work '^send digest' -- python3 leader.py
bug:
  about: The campaign ends at its first error while the process lives on, so that replica never leads again.
  file: leader.py
  replace: 'logging.warning("election: %s", error)'
  with: 'return logging.warning("election: %s", error)'
  title: 'keeps the former leader from leading again|in a standby leaves nobody working'
