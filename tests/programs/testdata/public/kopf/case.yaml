about: A Kopf 1.45.2 operator on Kubernetes, whose replicas use peering with random priorities.
build: python3 -m venv venv && venv/bin/pip install -q -r requirements.txt
probe: >-
  --backend kubernetes --ttl 3s --work '^tick' --setup 'sh setup.sh'
  -- venv/bin/kopf run --namespace {namespace} --peering example handlers.py
judged:
  leader/interrupted/late-work: >-
    True. keepalive in peering.py never pauses the operator when its own entry expires, so a leader that is cut off
    works on.
  leader/late/late-work: >-
    True. This is the same bug as with a partition.
  leader/clock/late-work: >-
    True. Peer compares lastseen with the local wall clock, so a leader with a slow clock seems dead.
  standby/interrupted/late-work: >-
    True. process_peering_event judges old events by the present time, so a standby that reconnects takes the leader for
    dead.
