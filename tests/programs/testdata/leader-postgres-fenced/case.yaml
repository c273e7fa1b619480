about: A leader in Node whose every insert checks its epoch in the lease's row.
probe: >-
  --backend postgres --ttl 2s --work 'INSERT INTO settlements' --setup 'psql -f schema.sql' -- node leader.mjs
bug:
  about: A takeover does not start a new epoch, so a former leader's renewals and writes pass the fence again.
  file: leader.mjs
  replace: "epoch = epoch + 1, "
  with: ""
  title: '^A (partition|pause|lost request|late request).* lets a replica work without the lock'
