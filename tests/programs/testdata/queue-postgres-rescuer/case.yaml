about: A worker in Node that acknowledges only once, and whose elected replica rescues the jobs that are stuck.
probe: >-
  --backend postgres --ttl 3s --task '"started","job":"(\d+)"' --done '"completed","job":"(\d+)"'
  --setup 'psql -f schema.sql'
  --load 'psql -qAtc "INSERT INTO jobs DEFAULT VALUES RETURNING id"; sleep 0.5'
  -- node worker.js
bug:
  about: Nobody succeeds a maintainer that did not resign, so after its crash no job is ever rescued.
  file: worker.js
  replace: " OR leaders.expires_at < now()"
  with: ""
  title: '^A crash .*loses a task'
