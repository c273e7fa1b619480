# Reported bugs, each with a version that has it. The type realBug describes the fields.

- id: R1
  library: {adapter: redis-py, registry: pypi, name: redis, backend: redis}
  # These releases import distutils, which Python no longer has.
  broken: {number: 2.10.6, requires: [standard-distutils==3.11.9]}
  fixed: {number: 3.0.1, requires: [standard-distutils==3.11.9]}
  summary: >-
    Release reads the key and then deletes it, so a late release removes the next holder's lock. Acquire sets the key
    and then its expiry, so a crash between them leaves it for ever.
  reports: [https://github.com/redis/redis-py/pull/1031, https://github.com/redis/redis-py/issues/554]
  want: [release/late/two-holders, acquire/interrupted/stuck]
  only: [release/3/delay-request, acquire/1/crash]

- id: R2
  library:
    adapter: spring-integration
    registry: maven
    name: org.springframework.integration:spring-integration-redis
    requires: [redis.clients:jedis:4.3.2]
    backend: redis
  broken: {number: 6.1.2}
  fixed: {number: 6.1.3}
  summary: Unlock reads the key and then deletes it, so a late unlock removes the next holder's lock.
  reports: [https://github.com/spring-projects/spring-integration/issues/8699]
  want: [release/late/two-holders]
  only: [release/2/delay-request]
  others:
    release/interrupted/two-holders: >-
      Real, and the same bug: after an UNLINK that failed, unlock sends DEL without reading the key again.

- id: R3
  library:
    adapter: shedlock-redis
    registry: maven
    name: net.javacrumbs.shedlock:shedlock-provider-redis-spring
    backend: redis
  broken:
    number: 6.6.0
    requires: [redis.clients:jedis:5.2.0]
  fixed:
    number: 6.7.0
    option: safeUpdate
    requires: [redis.clients:jedis:6.0.0]
  summary: Unlock deletes the key whoever holds it, so a late unlock removes the next holder's lock.
  reports: [https://github.com/lukas-krecan/ShedLock/pull/2584]
  want: [release/late/two-holders]
  only: [release/1/delay-request]
  others:
    long-wait/no-fault/two-holders: 'Real: the unconditional unlock again, by a holder that overstayed its lease.'

- id: R4
  library:
    adapter: shedlock-jdbc
    registry: maven
    name: net.javacrumbs.shedlock:shedlock-provider-jdbc-template
    requires: [org.postgresql:postgresql:42.7.4]
    backend: postgres
  broken: {number: 4.9.3}
  fixed: {number: 4.9.3, option: usingDbTime}
  summary: >-
    Expiry is by the clients' wall clocks, so a client whose clock is ahead takes a lock that is held. ShedLock
    documents that it assumes synchronized clocks.
  reports: [https://github.com/lukas-krecan/ShedLock/issues/231]
  want: [lock/clock/two-holders]
  only: [waiting/0/clock-ahead]
  others:
    lock/clock/stuck: >-
      Real, and the same bug: a client whose clock is ahead writes an expiry that is far in the future.
    long-wait/no-fault/two-holders: 'Real: the unconditional unlock again, by a holder that overstayed its lease.'
    release/late/two-holders: >-
      Real. Unlock does not check which acquire it ends: its condition is the name, and with `usingDbTime` also the host
      name. A late one ends the lease of another thread or process on that host.
    wait/no-fault/two-holders: 'Real: the unconditional unlock again, by a holder that overstayed its lease.'

- id: R5
  library:
    adapter: redis-semaphore
    registry: npm
    name: redis-semaphore
    requires: &ioredis
      - ioredis@5.4.1
      - '@ioredis/commands@1.11.0'
      - cluster-key-slot@1.1.2
      - debug@4.4.3
      - denque@2.1.0
      - lodash.defaults@4.2.0
      - lodash.isarguments@3.1.0
      - ms@2.1.3
      - redis-errors@1.2.0
      - redis-parser@3.0.0
      - standard-as-callback@2.1.0
    backend: redis
  broken: {number: 5.3.0}
  fixed: {number: 5.3.1}
  summary: >-
    A renewal recreates a key that has expired, so the holder never learns that another client had the lock meanwhile.
  reports: [https://github.com/swarthy/redis-semaphore/issues/175]
  want: [renewal/any/never-told]
  only: [hold/1/delay-request/leaves]
  others:
    lock/any/stale-holder: >-
      Real: only the reply to a renewal tells of a loss, so a holder that is paused or cut off does not know of it.

- id: R6
  library: {adapter: redisson, registry: maven, name: org.redisson:redisson, backend: redis}
  broken: {number: 3.16.2}
  fixed: {number: 3.16.3}
  summary: >-
    If a thread is interrupted while its acquire is in flight, the call fails, but the watchdog renews the lock for
    ever.
  reports: [https://github.com/redisson/redisson/issues/2714]
  want: [acquire/canceled/stuck]
  only: [acquire/1/delay-reply/cancels-early]
  others:
    retry/any/lease-lost: >-
      Real. A client has one watchdog for each name. A renewal of a lost lease is retried after another thread has
      acquired the lock, and its reply stops the watchdog, so the new lease is never renewed.
    reuse/any/lease-lost: >-
      Real. A client has one watchdog for each name. A renewal of a lost lease is retried after another thread has
      acquired the lock, and its reply stops the watchdog, so the new lease is never renewed.

- id: R7
  library:
    adapter: pglock
    registry: go
    name: cirello.io/pglock
    requires: [github.com/lib/pq@v1.10.7]
    backend: postgres
  broken: {number: v1.8.0}
  fixed: {number: v1.9.0}
  summary: A failed heartbeat ends the heartbeats, but IsReleased stays false, so the holder never learns of the loss.
  reports: [https://github.com/cirello-io/pglock/issues/18]
  want: [renewal/(any/never-told|interrupted/two-holders)]
  only: [hold/1/reset-request]
  others:
    acquire/interrupted/lease-lost: >-
      Real. Even an acquire that fails locks the row. If its client stalls, the holder's heartbeat waits for that
      transaction and times out.
    acquire/late/lease-lost: >-
      Real. Even an acquire that fails locks the row. If its client stalls, the holder's heartbeat waits for that
      transaction and times out.
    lock/any/call-hangs: >-
      Real, and new in v1.9.0, but not due to the fault. A heartbeat that meets a serialization failure marks the lock
      as released, is retried and goes on; Release then waits for the heartbeats without stopping them (compare pglock
      issue 40).
    release/interrupted/stuck: >-
      Real. Release stops the heartbeats only after its commit. If it returns an error, they keep the lock until the
      caller tries again.
    release/late/stuck: >-
      Real. Release stops the heartbeats only after its commit. If it returns an error, they keep the lock until the
      caller tries again.

- id: R8
  library:
    adapter: redlock-node
    registry: npm
    name: redlock
    requires: *ioredis
    backend: redis
  broken:
    number: 5.0.0-beta.2
    option: expiration
    requires: [node-abort-controller@3.1.1]
  fixed:
    number: 4.2.0
    option: expiration
    requires: [bluebird@3.7.2]
  summary: >-
    A lock's expiry counts from the first attempt, so after a wait it is granted already expired. The fix was never
    released; version 4 is right.
  reports: [https://github.com/mike-marcacci/node-redlock/issues/296]
  want: [lock/any/expired-grant]
  only: [A.acquire+pass]
  others:
    lock/clock/two-holders: >-
      Real. A lock's expiration is a time of the wall clock, so it becomes valid again when that clock is set back.

- id: R9
  library: {adapter: kazoo, registry: pypi, name: kazoo, backend: zookeeper}
  broken:
    number: 2.8.0
    requires: [six==1.16.0]
  fixed:
    number: 2.9.0
    requires: [six==1.16.0]
  summary: A reader waits for a writer that came later and that waits for the reader.
  reports: [https://github.com/python-zk/kazoo/issues/649]
  want: [.*wait-shared.*/no-fault/stuck]
  only: [A.acquire+A2.wait-shared+B.wait]
  others:
    acquire/interrupted/stuck: >-
      Real. An acquire that fails deletes its node in `_best_effort_cleanup`, which ignores a lost connection. If the
      session survives, the node stays and blocks all others.
    acquire/late/stuck: >-
      Real. An acquire that fails deletes its node in `_best_effort_cleanup`, which ignores a lost connection. If the
      session survives, the node stays and blocks all others.

- id: R10
  library: {adapter: filelock, registry: pypi, name: filelock, backend: none}
  broken: {number: 3.0.0}
  fixed: {number: 3.0.4}
  summary: Release unlinks the file, so two clients can lock two files of the same name.
  reports: [https://github.com/tox-dev/filelock/issues/27]
  want: [release/late/two-holders]
  only: [release/2/delay-request]

- id: R11
  library:
    adapter: walrus
    registry: pypi
    name: walrus
    requires: [redis==3.5.3, standard-distutils==3.11.9]
    backend: redis
  broken: {number: 0.8.0}
  fixed: {number: 0.8.1}
  summary: >-
    A waiter passes the ttl in milliseconds as a timeout in seconds, so it sleeps for 1,000 leases if the holder dies.
  reports: [https://github.com/coleifer/walrus/issues/110]
  want: ['.*(expiry|pass|crash).*/no-fault/stuck(-waiter)?']
  only: [A.try+B.wait+A.crash]
  others:
    acquire/canceled/stuck: &sleeps-on >-
      Real, and the same bug: the lock of the canceled acquire expires, and the waiter sleeps on.
    acquire/canceled/stuck-waiter: *sleeps-on

- id: R12
  library:
    adapter: python-redis-lock
    registry: pypi
    name: python-redis-lock
    requires: [redis==3.5.3, standard-distutils==3.11.9]
    backend: redis
  broken: {number: 2.3.0}
  fixed: {number: 3.0.0}
  summary: A blocking acquire without a timeout fails if the holder keeps the lock for longer than one lease.
  reports: [https://github.com/ionelmc/python-redis-lock/pull/35]
  want: [lock/any/no-wait|.*(hold|wait).*/no-fault/call-fails]
  only: [A.acquire+B.wait+pass]
  others:
    release/late/two-holders: >-
      Real, but the renewal is at fault: `SET ... XX` overwrites the next holder's id, so the late release passes its
      check.

- id: R13
  library: {adapter: filelock, registry: pypi, name: filelock, backend: none}
  broken: {number: 3.10.7, option: one-object}
  fixed: {number: 3.11.0, option: one-object}
  summary: The reentrancy count is shared by all threads, so a second thread enters a lock that the first one holds.
  reports: [https://github.com/tox-dev/filelock/pull/219]
  want: [.*/two-holders]
  only: [threads]

- id: R14
  library: {adapter: redisson, registry: maven, name: org.redisson:redisson, backend: redis}
  broken: {number: 3.17.0, option: read-write}
  fixed: {number: 3.17.1, option: read-write}
  summary: Releasing the write lock in a downgrade also stops the renewal of the read lock.
  reports: [https://github.com/redisson/redisson/issues/4217]
  want: [.*downgrade/no-fault/(two-holders|lease-lost)]
  only: [A.acquire+A.downgrade]
  others:
    downgrade/interrupted/stuck: >-
      Real. After a BUSY reply the client sends the read lock's script three more times. Each succeeds, but the call
      throws the first error, and the watchdog keeps the read lock.
    lock/clock/lease-lost: >-
      Real in 3.17.1, but not due to the fault. A released write lock is renewed once more, and the reply stops the
      watchdog of the client's next lease. Not examined in 3.17.0.
    reentry/interrupted/stuck: >-
      Real. The client repeats a reentrant acquire whose reply it did not get, so the server counts it twice.
    reentry/late/stuck: >-
      Real. The client repeats a reentrant acquire whose reply it did not get, so the server counts it twice.
    reuse/any/lease-lost: >-
      Real in 3.17.1, but not due to the fault. A released write lock is renewed once more, and the reply stops the
      watchdog of the client's next lease. Not examined in 3.17.0.

- id: R15
  library: {adapter: redisson, registry: maven, name: org.redisson:redisson, backend: redis}
  broken: {number: 3.12.0}
  fixed: {number: 3.12.1}
  summary: After one renewal has failed, the client never again renews a lock of that name.
  reports: [https://github.com/redisson/redisson/issues/2515]
  want: [(reuse|retry)/any/(two-holders|lease-lost)]
  only: [hold/0/partition]
  others:
    acquire/canceled/stuck: 'Real: the bug of R6, which was fixed later.'

- id: R16
  library: {adapter: redisson-2, registry: maven, name: org.redisson:redisson, backend: redis}
  broken: {number: 2.9.2}
  fixed: {number: 2.9.3, option: redis://}
  summary: Releasing a read lock that was taken inside the write lock deletes both.
  reports: [https://github.com/redisson/redisson/issues/891]
  want: [.*read-in-write.*/no-fault/(two-holders|lease-lost)]
  only: [A.acquire+A.read-in-write+A.leave]

- id: R17
  library: {adapter: redisson, registry: maven, name: org.redisson:redisson, backend: redis}
  broken: {number: 3.8.0, option: read-write, stand_in: URIBuilder.java}
  fixed: {number: 3.8.1, option: read-write, stand_in: URIBuilder.java}
  summary: The release of a later reader deletes the lock of an earlier one that has been renewed.
  reports: [https://github.com/redisson/redisson/issues/1604]
  want: [.*-shared.*-shared.*/no-fault/(two-holders|lease-lost)]
  only: [A.acquire-shared+B.acquire-shared]

- id: R18
  library: {adapter: redisson, registry: maven, name: org.redisson:redisson, backend: redis}
  broken: {number: 3.13.6}
  fixed: {number: 3.14.0}
  summary: After a renewal has failed, the client's next lease of that name is never renewed.
  reports: [https://github.com/redisson/redisson/issues/3194]
  want: [(reuse|retry)/any/(two-holders|lease-lost)]
  only: [hold/1/error-reply/leaves]

- id: R19
  library: {adapter: dynamodb-lock-client, registry: maven, name: com.amazonaws:dynamodb-lock-client, backend: dynamodb}
  broken: {number: 1.2.0, option: try}
  fixed: {number: 1.3.0, option: try}
  summary: A client that only tries never takes over from a holder that has died.
  reports: [https://github.com/awslabs/amazon-dynamodb-lock-client/issues/44]
  want: [expiry/no-fault/stuck]
  only: [expiry]

- id: R20
  library: {adapter: redis-py-asyncio, registry: pypi, name: redis, backend: redis}
  broken: {number: 7.1.0}
  fixed: {number: 7.2.0}
  summary: A release that is canceled forgets its token, so it cannot be repeated.
  reports: [https://github.com/redis/redis-py/issues/3900]
  want: [(release/canceled|.*release.*/after-fault)/(not-freed|stuck|call-fails)]
  only: [release/1/lose-request/cancels-early/A.release]

- id: R21
  library:
    adapter: pglock
    registry: go
    name: cirello.io/pglock
    requires: [github.com/lib/pq@v1.10.7]
    backend: postgres
  broken: {number: v1.12.0}
  fixed: {number: v1.13.0}
  summary: One serialization failure of a heartbeat ends the lease, although it may be retried.
  reports: [https://github.com/cirello-io/pglock/issues/40]
  want: [lock/conflict-reply/lease-dropped]
  warning: true
  only: [hold/3/conflict-reply]

- id: R22
  library: {adapter: redisson, registry: maven, name: org.redisson:redisson, backend: redis-replica}
  broken: {number: 3.16.6, option: replica}
  fixed: {number: 3.16.7, option: replica}
  summary: An acquire waits for the replica, but succeeds even if none has acknowledged it.
  reports: [https://github.com/redisson/redisson/issues/3994]
  want: [lock/any/unreplicated]
  only: [acquire/0/lost-write]

- id: R23
  library: {adapter: curator-latch, registry: maven, name: org.apache.curator:curator-recipes, backend: zookeeper}
  broken: {number: 5.6.0}
  fixed: {number: 5.7.0}
  summary: After an outage that is longer than its session, a LeaderLatch leads on the node of its old session.
  reports: [https://github.com/apache/curator/issues/1211]
  want: [renewal/any/never-told]
  only: [store-restart/long]
  ttl: 3s # the client reconnects after up to 2 s, and must do so before its old session has expired

- id: R24
  library: {adapter: consul, registry: go, name: github.com/hashicorp/consul/api, backend: consul}
  broken: {number: v1.34.5}
  summary: A holder that is cut off is not told of the loss for minutes.
  reports: [https://github.com/hashicorp/consul/issues/18271]
  want: [renewal/any/(never-told|told-late)]
  only: [hold/0/partition/long]

- id: R25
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
  broken: {number: 0.4.2}
  summary: A put that is repeated is refused by its own lock, which then stays for a lease.
  reports: [https://github.com/awslabs/git-remote-s3/pull/67]
  want: [acquire/any/blocked]
  warning: true
  only: [acquire/1/reset-reply]

- id: R26
  library: {adapter: redisson, registry: maven, name: org.redisson:redisson, backend: redis}
  broken: {number: 4.8.0, option: read-write}
  summary: Releasing a read lock that was taken inside the write lock stops the renewal of the write lock.
  want: [.*read-in-write.*/no-fault/(two-holders|lease-lost)]
  only: [A.acquire+A.read-in-write+A.leave]

- id: R27
  library:
    adapter: redis-semaphore
    registry: npm
    name: redis-semaphore
    requires: *ioredis
    backend: redis
  broken: {number: 5.5.0}
  fixed: {number: 5.5.1}
  summary: A renewal that the release overtakes finds no lock, and calls `onLockLost` after the release has succeeded.
  reports: [https://github.com/swarthy/redis-semaphore/issues/205]
  want: [.*/lost-after-release]
  only: [hold/1/retry-reply/overlaps]
