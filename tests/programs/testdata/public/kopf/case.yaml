about: A Kopf 1.45.2 operator on Kubernetes, whose replicas use peering with random priorities.
build: python3 -m venv venv && venv/bin/pip install -q -r requirements.txt
probe: >-
  --backend kubernetes --ttl 3s --work '^tick' --setup 'sh setup.sh'
  -- venv/bin/kopf run --namespace {namespace} --peering example handlers.py
