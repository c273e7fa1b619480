about: The advisory lock of django-pglock 1.8.0 on PostgreSQL.
build: python3 -m venv venv && venv/bin/pip install -q -r requirements.txt
probe: >-
  --backend postgres --subject 'exec:venv/bin/python adapter.py'
judged:
  acquire/interrupted/stuck-waiter: >-
    Too harsh. Outside of a request, Django replaces a broken connection only if the application calls
    close_old_connections, which this adapter does not.
