about: The Lock of redis-py 8.2.1 on Redis.
build: python3 -m venv venv && venv/bin/pip install -q -r requirements.txt
probe: >-
  --backend redis --subject 'exec:venv/bin/python adapter.py'
