about: A worker that pulls from a JetStream work queue, and acknowledges without waiting for a confirmation.
probe: >-
  --backend nats --ttl 3s --task '^transcoding (\S+)' --done '^transcoded (\S+)'
  --setup 'python3 provision.py' --load 'python3 enqueue.py' -- python3 worker.py
bug:
  about: The limit of deliveries is set as if it counted retries, so an interrupted task is never delivered again.
  file: provision.py
  replace: "max_deliver=-1"
  with: "max_deliver=1"
  title: '^A crash during a task loses a task'
