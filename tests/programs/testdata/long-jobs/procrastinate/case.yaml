about: A Procrastinate 3.8.1 worker on PostgreSQL, with a periodic job that has both locks and retries. As in the report, a run may take twelve periods.
build: python3 -m venv venv && venv/bin/pip install -q -r requirements.txt
probe: >-
  --backend postgres --ttl 4s --exclusive --longest-task 12s
  --setup 'venv/bin/python -m procrastinate --app=tasks.app schema --apply'
  -- venv/bin/python -m procrastinate --app=tasks.app worker
