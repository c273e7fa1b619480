about: The Redlock of Pottery 3.0.1 on three independent Redis servers.
build: python3 -m venv venv && venv/bin/pip install -q -r requirements.txt
probe: >-
  --backend redis-quorum --subject 'exec:venv/bin/python adapter.py'
