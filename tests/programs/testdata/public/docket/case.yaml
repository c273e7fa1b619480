about: A Docket (pydocket) 0.36.4 worker on Redis.
build: python3 -m venv venv && venv/bin/pip install -q -r requirements.txt
probe: >-
  --backend redis --ttl 3s --task '^begin (\S+)' --done '^end (\S+)'
  --load 'venv/bin/python load.py'
  -- venv/bin/python -m docket worker --url {url} --tasks tasks:tasks --redelivery-timeout 2s
judged:
  task/interrupted/ran-twice: >-
    True, though at-least-once delivery allows repetitions. Worker._execute takes a failed acknowledgment for a failed
    task, and retries a task that another worker has completed.
