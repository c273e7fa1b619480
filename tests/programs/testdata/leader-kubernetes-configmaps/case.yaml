about: A leader without threads, which renews a Lease and then writes a ConfigMap as its work.
probe: >-
  --backend kubernetes --setup 'kubectl create --validate=false -n {namespace} -f objects.yaml' -- python3 publisher.py
bug:
  about: The patch of the Lease names no resourceVersion, so rivals both win, and a late renewal overwrites the successor.
  file: publisher.py
  replace: '{"resourceVersion": self.version}'
  with: "{}"
  title: 'overwrites a valid lease|lets two replicas work'
