about: A leader that wins an etcd election, and guards each write with a transaction on its own key.
build: go build -o leader .
probe: >-
  --backend etcd --ttl 2s --work 'put /scheduler/plan' -- ./leader
bug:
  about: The guard only asks whether there is a leader, and not who it is, so a former leader goes on writing.
  file: main.go
  replace: 'clientv3.CreateRevision(election.Key()), "=", election.Rev())'
  with: 'clientv3.CreateRevision(prefix), ">", 0).WithPrefix()'
  title: '^A (partition|pause|lost request|late request).* lets a replica work without the lock'
