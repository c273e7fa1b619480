about: A worker that claims rows with SKIP LOCKED, with two threads, a pool, heartbeats and retried acknowledgments.
probe: >-
  --backend postgres --ttl 3s --task 'task (\d+) started' --done 'task (\d+) finished'
  --setup 'psql -f schema.sql'
  --load 'psql -qAtc "INSERT INTO tasks DEFAULT VALUES RETURNING id"; sleep 0.5'
  -- python3 worker.py
bug:
  about: The heartbeat extends every row that names the worker, so a task whose claim lost its reply never runs.
  file: worker.py
  replace: " AND id = ANY(%(ids)s)"
  with: ""
  title: 'reply in the claim loses a task'
