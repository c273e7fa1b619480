about: The Lock of etcd3gw 2.8.0 on etcd.
build: python3 -m venv venv && venv/bin/pip install -q -r requirements.txt
probe: >-
  --backend etcd --ttl 2s --subject 'exec:venv/bin/python adapter.py'
