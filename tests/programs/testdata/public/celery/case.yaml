about: A Celery 5.7.0 worker on Redis, with late acknowledgment.
build: python3 -m venv venv && venv/bin/pip install -q -r requirements.txt
probe: >-
  --backend redis --ttl 3s --task '^begin (\S+)' --done '^end (\S+)'
  --load 'venv/bin/python load.py' -- venv/bin/celery -A tasks worker -n {name}@%h
