about: A leader with the leaderelection module of the Kubernetes Python client 35.0.0, on a ConfigMap.
build: python3 -m venv venv && venv/bin/pip install -q -r requirements.txt
probe: >-
  --backend kubernetes --ttl 4s --work '^tick' -- venv/bin/python leader.py {namespace} {lock}
