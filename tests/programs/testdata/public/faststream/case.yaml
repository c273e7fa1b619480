about: A FastStream 0.7.8 application with a durable pull subscriber on NATS JetStream.
build: python3 -m venv venv && venv/bin/pip install -q -r requirements.txt
probe: >-
  --backend nats --ttl 3s --task '^begin (\S+)' --done '^end (\S+)'
  --setup 'venv/bin/python stream.py' --load 'venv/bin/python load.py' -- venv/bin/faststream run worker:app
