about: The lock of Tooz 9.2.0 on ZooKeeper.
build: python3 -m venv venv && venv/bin/pip install -q -r requirements.txt
probe: >-
  --backend zookeeper --ttl 2s --subject 'exec:venv/bin/python adapter.py'
