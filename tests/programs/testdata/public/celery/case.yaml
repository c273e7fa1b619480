about: A Celery 5.7.0 worker on Redis, with late acknowledgment.
build: python3 -m venv venv && venv/bin/pip install -q -r requirements.txt
probe: >-
  --backend redis --ttl 3s --task '^begin (\S+)' --done '^end (\S+)'
  --load 'venv/bin/python load.py' -- venv/bin/celery -A tasks worker -n {name}@%h
judged:
  task/clock/ran-twice: >-
    Too harsh, because Celery asks for idempotent tasks. Kombu's restore_visible compares another worker's timestamp
    with its own wall clock, so a fast clock requeues a running task.
  task/interrupted/task-lost: >-
    True. Kombu removes a task with BRPOP and records it only later, so a lost reply loses the task.
