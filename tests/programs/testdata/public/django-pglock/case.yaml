about: The advisory lock of django-pglock 1.8.0 on PostgreSQL.
build: python3 -m venv venv && venv/bin/pip install -q -r requirements.txt
probe: >-
  --backend postgres --subject 'exec:venv/bin/python adapter.py'
