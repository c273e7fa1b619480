about: A controller that is elected by client-go's leaderelection, and works only soon after a renewal was sent.
build: go build -o leader .
probe: >-
  --backend kubernetes --work '^reconcile' -- ./leader
bug:
  about: The identity is only the host's name, so all replicas on one host take the Lease for their own.
  file: main.go
  replace: 'fmt.Sprintf("%s_%d_%d", host, os.Getpid(), time.Now().UnixNano())'
  with: host
  title: 'works without the lock, with no fault'
