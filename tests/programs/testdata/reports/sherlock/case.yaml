about: The RedisLock of Sherlock 0.4.0, whose holder renews it from a thread.
build: python3 -m venv venv && venv/bin/pip install -q -r requirements.txt
probe: >-
  --backend redis --subject 'exec:venv/bin/python adapter.py'
shown: A.acquire/no-fault/lease-lost
