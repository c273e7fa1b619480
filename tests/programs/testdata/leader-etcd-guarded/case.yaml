about: A leader that wins an etcd election, and guards each write with a transaction on its own key.
build: go build -o leader .
# gRPC messages show only their sizes. A write has about 95 bytes and a campaign 160; a refusal is shorter than 38.
probe: >-
  --backend etcd --ttl 2s --work 'KV/Txn \((\d\d|1[01]\d) bytes\) -> (3[89]|4\d) bytes' -- ./leader
bug:
  about: The guard only asks whether there is a leader, and not who it is, so a former leader goes on writing.
  file: main.go
  replace: 'clientv3.CreateRevision(election.Key()), "=", election.Rev())'
  with: 'clientv3.CreateRevision(prefix), ">", 0).WithPrefix()'
  title: '^A (partition|pause|lost request|late request).* lets a replica work without the lock'
