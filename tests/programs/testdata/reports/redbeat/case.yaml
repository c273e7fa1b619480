about: Celery beat with the scheduler of RedBeat 2.0.0 on Redis.
build: python3 -m venv venv && venv/bin/pip install -q -r requirements.txt
probe: >-
  --backend redis --ttl 3s --work 'Sending due task' -- venv/bin/celery -A schedule beat -l info
shown: standby/interrupted/late-work
