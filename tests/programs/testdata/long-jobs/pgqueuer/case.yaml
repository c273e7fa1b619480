about: A PgQueuer 0.21.1 worker on PostgreSQL. As in the report, a task may take three times as long as retry_timer.
build: python3 -m venv venv && venv/bin/pip install -q -r requirements.txt
probe: >-
  --backend postgres --ttl 4s --longest-task 9s
  --setup 'venv/bin/python schema.py' --load 'venv/bin/python load.py' -- venv/bin/python worker.py
shown: task/slow/ran-twice
