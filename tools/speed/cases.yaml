# Each case runs with $N set to its size, and then to ten times that, in an empty folder.
#
#   unit      what $N counts
#   programs  ours, which are built, and others, which must be in PATH
#   backend   the server that must be installed; the commands get it as $BACKEND
#   prepare   a shell script that is not timed; $ROOT is the repository, and $DATA is testdata
#   run       the one command that is timed, and exit its expected exit code
#   quote     whether the page shows what the larger run has printed

- name: run/simulated
  size: 30
  unit: seeds
  programs: [locksim]
  run: locksim run --seeds $N
- name: run/nats
  size: 3
  unit: clients, for 3 s
  programs: [locksim]
  run: locksim run --backend nats --faults latency --duration 3s --clients $N

- name: probe/library
  size: 1
  unit: times the scripts
  programs: [locksim]
  run: locksim probe --subject natslock --depth $((3 + $N / 10))
  exit: 1
- name: probe/leader
  size: 2
  unit: MB printed by each leader
  programs: [locksim, flock]
  run: locksim probe --backend none --work '^working' --lease connection --only leader/0/crash -- sh "$DATA/leader.sh" {shared} $N
- name: probe/tasks
  size: 2
  unit: tasks a second
  programs: [locksim, python3]
  prepare: cp "$DATA/worker.py" .
  run: >-
    locksim probe --backend none --ttl 1s --task '^begin (\S+)' --done '^end (\S+)' --only work/0/crash
    --load "python3 worker.py {shared} $N" -- python3 worker.py {shared}
- name: probe/fast-forward
  size: 30
  unit: s of lease
  programs: [locksim, python3]
  backend: redis
  run: >-
    locksim probe --backend redis --fast-forward --ttl "$N"s --work '^tick' --only leader/0/crash
    -- python3 "$DATA/leased.py" {ttl}

- name: replay/race
  size: 50
  unit: turns
  programs: [locksim]
  prepare: sh "$DATA/turns.sh" $N >turns.race
  run: locksim replay turns.race
- name: replay/recording
  size: 2
  unit: simulated minutes
  programs: [locksim]
  prepare: locksim run --seed 1 --duration "$N"m --out recorded
  run: locksim replay recorded

- name: check/ok
  size: 50000
  unit: events
  programs: [locksim]
  prepare: awk -v events=$N -f "$DATA/history.awk" >history.jsonl
  run: locksim check history.jsonl
- name: check/violation
  size: 50000
  unit: events
  programs: [locksim]
  prepare: awk -v events=$N -v overlap=1 -f "$DATA/history.awk" >history.jsonl
  run: locksim check history.jsonl --html report.html
  exit: 1

- name: sweep/seeds
  size: 20
  unit: seeds
  programs: [locksim]
  run: locksim sweep start --local 2 --seeds $N --range 10

- name: lockbench/acquire
  size: 100
  unit: samples a row
  programs: [lockbench]
  run: lockbench acquire --cases uncontended,hand-off --samples $N
- name: lockbench/failover
  size: 10
  unit: crashes
  programs: [lockbench]
  run: lockbench failover --failures crash --ttl 1s --samples $N
- name: lockbench/tune
  size: 1
  unit: simulated settings
  programs: [lockbench]
  run: lockbench tune --backend sim --ttl "$(seq -s , -f %gs 2 $(($N + 1)))"

- name: locktest/run
  size: 10
  unit: seeds
  prepare: go test -C "$DATA/locktest" -c -o "$PWD/test"
  run: ./test -test.run TestRun -seeds $N
- name: locktest/replay
  size: 50
  unit: turns
  prepare: go test -C "$DATA/locktest" -c -o "$PWD/test" && sh "$DATA/turns.sh" $N >turns.race
  run: ./test -test.run TestReplay

# The kits run the adapter that locksim init writes, with the commands that it prints.
- &kit
  name: kit/python
  size: 20
  unit: turns
  programs: [locksim, python3]
  prepare: locksim init python . && sh "$DATA/turns.sh" $N >turns.race
  run: locksim replay turns.race --backend none --subject 'exec:python3 adapter.py'
- <<: *kit
  name: kit/node
  programs: [locksim, node]
  prepare: locksim init node . && sh "$DATA/turns.sh" $N >turns.race
  run: locksim replay turns.race --backend none --subject 'exec:node adapter.mjs'
- <<: *kit
  name: kit/java
  programs: [locksim, javac]
  prepare: locksim init java . && javac -d classes *.java && sh "$DATA/turns.sh" $N >turns.race
  run: locksim replay turns.race --backend none --subject 'exec:java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp classes Adapter'
- <<: *kit
  name: kit/go
  programs: [locksim]
  prepare: locksim init go . && locksim init --out bin --build mylock && sh "$DATA/turns.sh" $N >turns.race
  run: locksim replay turns.race --backend none --subject exec:bin/mylock

# Package lock, beside the usual lock of its store where we have an adapter for that in Go.
# A comparison under contention takes minutes for each store, so that is left to results/make.sh.
- &peers
  name: lock/nats
  backend: nats
  size: 20
  unit: samples a row
  programs: [lockbench, lockproof-full]
  run: lockbench peers --backend $BACKEND --cases uncontended --samples $N
  quote: true
- {<<: *peers, name: lock/redis, backend: redis}
- {<<: *peers, name: lock/postgres, backend: postgres}
- {<<: *peers, name: lock/etcd, backend: etcd}
- <<: *peers
  name: lock/kubernetes
  backend: kubernetes
  prepare: |
    locksim init go client-go
    cp "$ROOT/adapters/libraries/client-go/main.go" client-go
    go -C client-go get k8s.io/client-go@"$(go -C "$ROOT" list -m -f '{{.Version}}' k8s.io/client-go)"
    go -C client-go build -mod=mod -o adapter main.go
  run: lockbench peers --backend kubernetes --subject 'exec:client-go/adapter --defaults' --cases uncontended --samples $N
- &alone
  <<: *peers
  name: lock/dynamodb
  backend: dynamodb
  run: lockbench acquire --backend $BACKEND --cases uncontended --samples $N
  quote: false
- {<<: *alone, name: lock/mongodb, backend: mongodb}
- {<<: *alone, name: lock/firestore, backend: docstore-firestore}
- {<<: *alone, name: lock/file, backend: file}

- name: lockrun/jobs
  size: 10
  unit: jobs in a row
  programs: [lockrun]
  prepare: mkdir locks
  run: sh -ec 'for _ in $(seq $N); do lockrun --backend file --namespace locks --lock job -- true; done'
