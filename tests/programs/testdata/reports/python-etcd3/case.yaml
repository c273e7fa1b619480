about: The Lock of python-etcd3 0.12.0 on etcd, which waits in its own way.
build: python3 -m venv venv && venv/bin/pip install -q -r requirements.txt
probe: >-
  --backend etcd --ttl 2s --subject 'exec:venv/bin/python adapter.py'
shown: acquire/late/missed-release
