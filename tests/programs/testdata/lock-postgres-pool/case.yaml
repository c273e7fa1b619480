about: A lock in Node on a row of PostgreSQL, with a pool, back-off with jitter, and fencing tokens.
probe: >-
  --backend postgres --ttl 2s --subject 'exec:node adapter.mjs'
bug:
  about: A release deletes the row, so tokens start again at 1, and a late release can free another holder's lock.
  file: locks.mjs
  replace: "UPDATE locks SET expires_at = '-infinity'"
  with: "DELETE FROM locks"
  title: 'token.* is not greater|^A late release'
