about: A Docket (pydocket) 0.36.4 worker on Redis.
build: python3 -m venv venv && venv/bin/pip install -q -r requirements.txt
probe: >-
  --backend redis --ttl 3s --task '^begin (\S+)' --done '^end (\S+)'
  --load 'venv/bin/python load.py'
  -- venv/bin/python -m docket worker --url {url} --tasks tasks:tasks --redelivery-timeout 2s
