# Libraries for Python.

- id: redis-py
  title: redis-py
  library: {adapter: redis-py, registry: pypi, name: redis, backend: redis}
  version: {number: 8.2.1}
  usage: >-
    `Lock` with a `timeout`. Nothing renews it, and the holder stops when `owned()` is false. A waiter polls with
    `blocking=False`, since a blocking acquire cannot be canceled.
  docs: https://redis.readthedocs.io/en/stable/lock.html

- id: kazoo
  title: kazoo
  library: {adapter: kazoo, registry: pypi, name: kazoo, backend: zookeeper}
  version: {number: 2.11.0}
  usage: >-
    `WriteLock` and `ReadLock`, with the session timeout as the lease. The holder stops when its state listener reports
    `SUSPENDED` or `LOST`.
  docs: https://kazoo.readthedocs.io/en/latest/api/recipe/lock.html
  bugs:
    - title: A failed try can leave its node, which blocks the lock
      findings: [acquire/interrupted/stuck]
      cause: >-
        An acquire that does not get the lock deletes its node in `_best_effort_cleanup`, which tries once and ignores a
        lost connection. If the session survives, the node stays and blocks all others until that session ends.
      script: leaked_node.py
      status: reported
      source: https://github.com/python-zk/kazoo/issues/732
      note: 'Its title is: Non-blocking lock acquisition failure can "leak" the ephemeral lock node.'
      report: kazoo-leaked-node.md

- id: nats-semaphore
  title: nats-semaphore
  library:
    adapter: nats-semaphore
    registry: pypi
    name: nats-semaphore
    requires: [nats-py==2.17.0]
    backend: nats
  version: {number: 0.0.3}
  usage: >-
    An alpha release, used with one slot, automatic renewal and its own waiting; it has no deadline or loss signal. Each
    lock has its own bucket, since every acquire leaves a consumer behind and the probes would reach the server's limit
    for one bucket.
  docs: https://pypi.org/project/nats-semaphore/
  bugs:
    - title: One failed renewal ends all renewals
      findings: [renewal/interrupted/two-holders]
      cause: >-
        `_auto_renew` catches errors outside its loop. After one renewal has timed out it logs that and sends no other,
        so the key expires under a holder that can reach the server. The timeout is 5 s, which with the default lease,
        or that of the probes, would be too late for another try anyway.
      script: one_error.py
      status: undocumented
      note: >-
        The README says that locks are renewed while they are held, and does not mention errors. A search of a copy of
        GitHub's issues found none of this project.
      report: nats-semaphore-one-error.md
    - title: With the default memory storage, a context fails every acquire after the server restarts
      findings: [acquire/server/stuck, renewal/server/stuck]
      cause: >-
        By default the bucket is in memory, so a restart removes it. A context provisions it only on first use, and from
        then on raises `NotFoundError`, until somebody uses a new context. The script deletes the bucket in place of a
        restart.
      script: lost_bucket.py
      status: undocumented
      note: >-
        The README names memory storage as the default and offers file storage, but does not mention restarts. A search
        of a copy of GitHub's issues found none of this project.
      report: nats-semaphore-lost-bucket.md

- id: python-redis-lock
  title: python-redis-lock
  library:
    adapter: python-redis-lock
    registry: pypi
    name: python-redis-lock
    requires: [redis==8.2.1]
    backend: redis
  version: {number: 4.0.1}
  usage: '`Lock` with `auto_renewal` and its own waiting. It has no deadline or loss signal.'
  docs: https://python-redis-lock.readthedocs.io/en/latest/usage.html
  bugs:
    - title: One failed renewal ends all renewals
      findings: [renewal/interrupted/two-holders]
      cause: >-
        `_lock_renewer` catches no exception. An error that redis-py does not retry, such as `READONLY`, ends its
        thread, so the key expires under a holder that can reach the server.
      script: one_error.py
      status: undocumented
      note: >-
        The documentation offers `auto_renewal` to keep the lock while the process runs. We searched it and a copy of
        the issues. Issues 85 and 91 are about locks that expired despite it, but we saw no mention of this cause.
      report: python-redis-lock-one-error.md

- id: walrus
  title: walrus
  library:
    adapter: walrus
    registry: pypi
    name: walrus
    requires: [redis==8.2.1]
    backend: redis
  version: {number: 0.9.8}
  usage: '`Lock` with a `ttl` and its own waiting. Nothing renews it, and it has no deadline or loss signal.'
  docs: https://walrus.readthedocs.io/en/latest/api.html#walrus.Lock
  bugs:
    - title: With a ttl under a second, a waiter sleeps on after the lock has expired
      findings: [A.acquire+B.wait+A.crash/no-fault/stuck, A.acquire+B.wait+A.crash/no-fault/stuck-waiter]
      cause: >-
        `acquire` waits in `BLPOP` for `ttl // 1000` seconds, and Redis takes 0 to mean for ever. It takes a holder that
        does not release. The probes use a ttl of one second.
      script: short_ttl.py
      status: undocumented
      note: The documentation gives the ttl in milliseconds. Issues 110 and 111 concern the unit of this timeout.
      report: walrus-short-ttl.md

- id: sherlock
  title: sherlock
  library:
    adapter: sherlock
    registry: pypi
    name: sherlock
    requires: [redis==4.6.0] # it requires redis<5
    backend: redis
  version: {number: 0.4.1}
  usage: >-
    `RedisLock` with `expire`. The holder calls `renew` every third of the lease, and stops when that is refused, or has
    failed for a lease.
  docs: https://sher-lock.readthedocs.io/en/latest/

- id: pals
  title: PALs
  library:
    adapter: pals
    registry: pypi
    name: PALs
    requires: [sqlalchemy==2.1.10, typing_extensions==4.16.0, psycopg2-binary==2.9.13]
    backend: postgres
  version: {number: 0.4.0}
  usage: A PostgreSQL advisory lock on a pool of SQLAlchemy and psycopg2. It has no loss signal, and a waiter polls.
  docs: https://github.com/level12/pals#usage
  bugs:
    - title: An acquire that times out can keep the lock
      cause: >-
        PostgreSQL can grant a lock and still report `lock timeout`. `_acquire` then neither unlocks nor closes its
        connection, so the lock stays for as long as the `Lock` object. The adapter does not use the blocking acquire,
        which cannot be canceled.
      script: timeout_race.py
      status: undocumented
      note: >-
        A search of the issues found no report. Issue 147 of madelson/DistributedLock is the same race in another
        library.
      report: pals-timeout-race.md

- id: filelock
  title: filelock
  library: {adapter: filelock, registry: pypi, name: filelock, backend: none}
  version: {number: 4.7.0}
  usage: A reentrant `FileLock` for each acquire. A waiter polls.
  docs: https://py-filelock.readthedocs.io/en/latest/

- id: git-remote-s3
  title: git-remote-s3
  library:
    adapter: git-remote-s3
    registry: pypi
    name: git-remote-s3
    requires:
      - boto3==1.45.8
      - botocore==1.45.8
      - jmespath==1.1.0
      - python-dateutil==4.0.0
      - s3transfer==0.19.5
      - tzdata==2026.6
      - urllib3==2.8.1
    backend: s3
  version: {number: 0.4.2}
  usage: >-
    The lock that a push takes on its ref. This is a helper of Git, and documents no API, so the adapter calls the two
    methods that a push calls.
  docs: https://github.com/awslabs/git-remote-s3#concurrent-writes
  bugs:
    - title: A late release deletes the next holder's lock
      findings: [release/late/two-holders]
      cause: >-
        `release_lock` deletes the object without a condition. If the request arrives after the lock has gone stale and
        was taken over, it frees the new holder's lock for a third client.
      script: late_release.py
      status: undocumented
      note: >-
        The README says that a lock is taken over after 60 s, but not that its old holder then deletes the new one. We
        searched a copy of the issues; pull requests 44 and 67 are the nearest.
      report: git-remote-s3-late-release.md
    - title: Two clients can both take over a stale lock
      findings: [acquire/late/two-holders, takeover-burst/no-fault/two-holders]
      cause: >-
        `acquire_lock` reads the lock's age and then deletes it without a condition. If another client takes it over in
        between, that client's new lock is deleted, and both hold it.
      script: double_takeover.py
      status: undocumented
      note: >-
        The README says that only one of two concurrent pushes succeeds. The script shows two holders, not two
        successful pushes: for that, both must also read the ref again before either has uploaded. We searched a copy of
        the issues; pull requests 44 and 67 are the nearest.
      report: git-remote-s3-double-takeover.md
    - title: A client whose clock is ahead takes over a fresh lock
      findings: [lock/clock/two-holders]
      cause: >-
        `acquire_lock` compares the server's `LastModified` with the client's clock. If that is ahead by the TTL, 60 s
        by default, every lock looks stale.
      script: fast_clock.py
      status: undocumented
      note: >-
        The README does not mention clocks. We searched a copy of the issues; issue 3 and pull request 44 discuss the
        expiry.
      report: git-remote-s3-fast-clock.md
