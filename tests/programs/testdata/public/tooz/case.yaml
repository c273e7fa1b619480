about: The lock of Tooz 9.2.0 on ZooKeeper.
build: python3 -m venv venv && venv/bin/pip install -q -r requirements.txt
probe: >-
  --backend zookeeper --ttl 2s --subject 'exec:venv/bin/python adapter.py'
judged:
  acquire/late/stuck: >-
    True. After a failed try, kazoo's Lock._best_effort_cleanup drops the error of its delete. The session survives
    the lost connection, so the node stays first in the queue, and Tooz makes a new Lock for the next try.
