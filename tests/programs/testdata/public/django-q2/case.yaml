about: A Django Q2 1.11.1 cluster, with the ORM broker on PostgreSQL.
build: python3 -m venv venv && venv/bin/pip install -q -r requirements.txt
probe: >-
  --backend postgres --ttl 4s --task '^begin (\S+)' --done '^end (\S+)'
  --env DJANGO_SETTINGS_MODULE=settings --setup 'venv/bin/python -m django migrate'
  --load 'venv/bin/python load.py' -- venv/bin/python -m django qcluster
judged:
  task/clock/ran-twice: >-
    True. ORM.dequeue takes every task whose lock is earlier than the worker's own wall clock, so a fast clock
    takes a task that is being run.
