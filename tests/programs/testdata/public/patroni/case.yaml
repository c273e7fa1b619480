about: Patroni 4.1.6 on Consul, where each replica manages a PostgreSQL server of its own.
build: python3 -m venv venv && venv/bin/pip install -q -r requirements.txt
probe: >-
  --backend consul --ttl 20s --work 'the leader with the lock'
  -- sh run.sh {name} {dir} {address} {free-port} {free-port}
