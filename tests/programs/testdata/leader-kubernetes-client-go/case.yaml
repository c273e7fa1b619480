about: A controller that is elected by client-go's leaderelection, and works only soon after a renewal was sent.
build: go build -o leader .
probe: >-
  --backend kubernetes --work '^reconcile' -- ./leader
bug:
  about: The work goes on until client-go ends its context, which after a pause takes a whole RenewDeadline.
  file: main.go
  replace: " && time.Since(*sent) < renewDeadline"
  with: ""
  title: '^A pause.* lets a replica work without the lock'
