# Libraries for Go. A row with a subject must have the version that is in internal/servers/go.mod.

- id: client-go
  title: client-go leader election
  library: {adapter: client-go, registry: go, name: k8s.io/client-go, backend: kubernetes}
  version: {number: v0.37.4}
  # Candidates compare renewal times in whole seconds, which takes up to a second off the lease. With 3s, each
  # renewal is in a second of its own.
  ttl: 3s
  usage: >-
    A `LeaderElector` on a Lease for each acquire, with `ReleaseOnCancel` as in the package's example (it is off by
    default); a leader stops when the context of `OnStartedLeading` ends. The library has no try. The adapter's gives up
    when it sees another leader, unless that has not renewed for a ttl: then it waits to take over. The newest release,
    v0.38.0, was not run.
  docs: https://pkg.go.dev/k8s.io/client-go/tools/leaderelection
  bugs:
    - title: A leader that lost its Lease takes it back, and is never told
      findings: [renewal/any/never-told, B.release+pass/after-fault/stuck]
      cause: >-
        `renew` calls `tryAcquireOrRenew`, which also acquires a Lease that another leader has held and released
        meanwhile, so the leader's context is not canceled. It takes a pause of the leader, or a delay of the reply to
        its acquire, that is longer than the lease. The probes also report this as a stuck lock, because the old leader
        keeps the Lease without a new term. That is no further harm.
      script: silent_retake.go
      status: documented
      source: https://pkg.go.dev/k8s.io/client-go/tools/leaderelection
      note: 'Only in general: the package "does not guarantee that only one client is acting as a leader".'
      report: client-go-silent-retake.md
    - title: With ReleaseOnCancel, an old leader clears its successor's Lease
      findings: [A.release/after-fault/two-holders, retry/any/two-holders] # the second is a race after a pause, and is not always found
      cause: >-
        `release` decides by the record that it last observed, and then overwrites the one that it has just read. Any
        candidate, the old leader included, can then acquire the Lease while the successor still leads.
      script: stale_release.go
      status: fixed
      source: https://pkg.go.dev/k8s.io/client-go@v0.38.0/tools/leaderelection
      note: >-
        It counts despite the package's general warning, because `release` is described as giving up only a Lease that
        this leader holds, and the authors have changed it. We have read that fix, but have not run it.
      report: client-go-stale-release.md
    - title: With ReleaseOnCancel, a leader that is cut off stops after its successor has begun
      cause: >-
        `renew` first tries to release the Lease, which can take another `RenewDeadline`. Only then is the leader's
        context canceled.
      script: late_stop.go
      status: documented
      source: https://pkg.go.dev/k8s.io/client-go/tools/leaderelection
      note: >-
        By the same general warning. Our adapter sets no timeout for requests; with the one that `NewFromKubeconfig` sets,
        the overlap is at most 2 s at the usual durations.
      report: client-go-late-stop.md

- id: redsync
  title: Redsync
  library:
    adapter: redsync
    registry: go
    name: github.com/go-redsync/redsync/v4
    requires: [github.com/redis/go-redis/v9@v9.23.0]
    backend: redis
  version: {number: v4.18.1}
  subject: lib:redsync
  usage: >-
    `LockContext` and `TryLockContext` on one server, through go-redis with `ContextTimeoutEnabled`. The holder calls
    `ExtendContext` every third of the lease, and stops at `Until`.
  docs: https://pkg.go.dev/github.com/go-redsync/redsync/v4
  bugs:
    - title: The delayed cleanup of a failed try deletes the lock of a later try
      findings: [acquire/late/two-holders]
      cause: >-
        `lockContext` uses one random value for all tries, and after each failed try deletes the key if it has that
        value. If that request times out and arrives after a later try has succeeded, it deletes a lock that is held.
      script: late_cleanup.go
      status: undocumented
      note: Not in the README, the package documentation, or the issues that a search for retries and releases found.
      report: redsync-late-cleanup.md

- id: etcd-mutex
  title: etcd concurrency.Mutex
  library:
    adapter: etcd-mutex
    registry: go
    name: go.etcd.io/etcd/client/v3
    requires: [google.golang.org/grpc@v1.83.2]
    backend: etcd
  version: {number: v3.7.5}
  subject: lib:etcd-mutex
  ttl: 2s # the minimum of a server with the default settings
  usage: >-
    A `Mutex` for each acquire, on a `Session` that the client keeps until it expires. A holder stops when its session
    ends; etcd warns that "the lease mechanism itself doesn't guarantee mutual exclusion".
  docs: https://pkg.go.dev/go.etcd.io/etcd/client/v3/concurrency
  bugs:
    - title: A Lock that fails can leave its key, which blocks all other clients
      findings: [acquire/canceled/stuck, acquire/interrupted/stuck]
      cause: >-
        If the transaction in `tryAcquire` is applied but returns an error, `Lock` and `TryLock` return without deleting
        the key, and `Unlock` refuses to. `TryLock` also leaves the key if its own delete fails. The key stays until the
        session ends or uses the lock again, so a program that closes its session after an error is not affected.
      script: orphan_key.go
      status: undocumented
      note: >-
        The documentation of Lock says that a canceled call "tries to clean its stale lock entry", and a search of the
        issues found no report. Pull request 5199 expects a session to recover by locking again.
      report: etcd-mutex-orphan-key.md
    - title: A late Unlock deletes the next lock of the same session
      findings: [release/late/two-holders]
      cause: '`Unlock` deletes the session''s key without comparing its revision.'
      script: stale_unlock.go
      status: reported
      source: https://github.com/etcd-io/etcd/issues/22082
      report: etcd-mutex-stale-unlock.md

- id: redislock
  title: bsm/redislock
  library:
    adapter: redislock
    registry: go
    name: github.com/bsm/redislock
    requires: [github.com/redis/go-redis/v9@v9.23.0]
    backend: redis
  version: {number: v0.10.0}
  subject: lib:redislock
  usage: >-
    `Obtain` with a linear backoff, and `Refresh` every third of the lease, as in the README's watchdog. It has no
    deadline, so the holder stops when a refresh is refused, or has failed for a lease.
  docs: https://github.com/bsm/redislock#external-watchdog

- id: consul
  title: Consul api.Lock
  library: {adapter: consul, registry: go, name: github.com/hashicorp/consul/api, backend: consul}
  version: {number: v1.34.5}
  usage: >-
    A `Lock` with its own session for each acquire, and a lock delay of one lease. The holder stops when the channel
    that `Lock` returns is closed. Failover is long because a session lasts up to twice its ttl, and a waiter that meets
    the lock delay sleeps for 5s. The newest release, v1.35.0, was not run.
  docs: https://pkg.go.dev/github.com/hashicorp/consul/api#Lock.Lock
  bugs:
    - title: A holder that is cut off learns of its loss only when TCP gives up
      findings: [renewal/any/told-late]
      cause: >-
        Only `monitorLock` closes the channel, when its blocking query returns. That query has no timeout, and `Lock`
        ignores the result of `RenewPeriodic`. If packets are dropped without a reset, the holder goes on until TCP
        gives up.
      script: silent_partition.go
      status: reported
      source: https://github.com/hashicorp/consul/issues/18271
      note: The issue was open in the copy that we read.
      report: consul-silent-partition.md

- id: flock
  title: gofrs/flock
  library: {adapter: flock, registry: go, name: github.com/gofrs/flock, backend: none}
  version: {number: v0.13.2}
  usage: A `Flock` for each acquire, exclusive or shared. A waiter polls.
  docs: https://pkg.go.dev/github.com/gofrs/flock
