# Libraries for Java.

- id: redisson
  title: Redisson
  library: {adapter: redisson, registry: maven, name: org.redisson:redisson, backend: redis}
  version: {number: 4.8.0}
  usage: >-
    `RLock` without a lease time, so the watchdog renews it. It waits in `lockInterruptibly`, and the holder asks
    `isHeldByCurrentThread`.
  docs: https://github.com/redisson/redisson/blob/master/docs/data-and-services/locks-and-synchronizers.md
  bugs:
    - title: An interrupted acquire leaves a lock that is renewed for ever
      findings: [acquire/canceled/stuck, acquire/canceled/requests-continue, reentry/canceled/stuck]
      cause: >-
        If the thread is interrupted while its request is in flight, the call throws, but nothing undoes the acquire.
        When the reply arrives, `RedissonLock.tryAcquireAsync` starts the watchdog, which keeps the lock for as long as
        the client lives.
      script: ../redisson/InterruptedLock.java
      status: fixed
      source: https://github.com/redisson/redisson/issues/7272
      note: Issue 5358 describes it too. Version 3.16.3 had fixed the same symptom, reported as issue 2714. The script does not show it with 4.9.0.
    - title: One silent connection stalls the renewal of the client's other locks
      findings: [retry/any/lease-lost]
      cause: >-
        One `RenewalTask` renews all exclusive locks of a client, and starts a round only when the last has ended. A
        renewal is retried on the same connection, so this happens with the default settings. A reset stalls the round
        for a few seconds, which harms only a lease as short as that of the probes.
      script: StalledWatchdog.java
      status: undocumented
      note: A search of a copy of GitHub's issues found none with this cause.
      report: redisson-stalled-watchdog.md

- id: redisson-read-write
  title: Redisson read-write lock
  library: {adapter: redisson, registry: maven, name: org.redisson:redisson, backend: redis}
  version: {number: 4.8.0, option: read-write}
  usage: >-
    `RReadWriteLock`, used like the `RLock` above. A writer may also take the read lock, and downgrade to it.
  docs: https://github.com/redisson/redisson/blob/master/docs/data-and-services/locks-and-synchronizers.md#readwritelock
  bugs:
    - title: An interrupted acquire leaves a lock that is renewed for ever
      findings: [acquire/canceled/stuck, acquire/canceled/requests-continue, reentry/canceled/stuck, downgrade/canceled/stuck]
      cause: >-
        If the thread is interrupted while its request is in flight, the call throws, but nothing undoes the acquire.
        When the reply arrives, `RedissonLock.tryAcquireAsync` starts the watchdog, which keeps the lock for as long as
        the client lives.
      script: ../redisson/InterruptedLock.java
      status: fixed
      source: https://github.com/redisson/redisson/issues/7272
      note: Issue 5358 describes it too. Version 3.16.3 had fixed the same symptom, reported as issue 2714. The script does not show it with 4.9.0.
    - title: Releasing a read lock stops the renewal of the write lock
      findings: [A.acquire+A.read-in-write+A.leave/no-fault/lease-lost, A.acquire+A.read-in-write+A.leave/no-fault/two-holders]
      cause: >-
        `RedissonReadLock.cancelExpirationRenewal` also cancels the watchdog for exclusive locks of that name and
        thread. If a writer takes and releases the read lock, its write lock expires. No fault is needed.
      script: WriteThenRead.java
      status: fixed
      note: >-
        Not in the manual's section on the lock, or the issues that a search for its watchdog found. Issue 4217 was the
        reverse case, in a downgrade. The script does not show it with 4.9.0.

- id: dynamodb-lock-client
  title: Amazon DynamoDB Lock Client
  library: {adapter: dynamodb-lock-client, registry: maven, name: com.amazonaws:dynamodb-lock-client, backend: dynamodb}
  version: {number: 1.4.0}
  usage: >-
    Heartbeats in the background, a session monitor as the loss signal, and `isExpired` before each use. A try sets
    `shouldSkipBlockingWait`.
  docs: https://github.com/awslabs/amazon-dynamodb-lock-client/blob/master/README.md
  bugs:
    - title: A late heartbeat of an old lease stops the renewal of the new one
      findings: [retry/any/lease-lost, A2.try/after-fault/lease-lost]
      cause: >-
        When a heartbeat is refused, `sendHeartbeat` forgets whichever lease the client has for that key. If the
        heartbeat was delayed for a lease and the client has acquired the lock again, the new lease expires. Its holder
        is told in time. A thread that first releases its lost lease waits for that heartbeat, and is safe.
      script: LateHeartbeat.java
      status: undocumented
      note: >-
        Not in the README, the Javadoc, or the issues that a search for heartbeats found. Pull request 116 fixes related
        races; its description does not name this one.
      report: dynamodb-lock-client-late-heartbeat.md
    - title: After a failed release, the next lease is reported lost although it was released
      findings: [lock/any/lost-after-release]
      cause: >-
        A failed release leaves its session monitor running. When that monitor fires, it unregisters whichever monitor
        the client has for that key. If that belongs to a new lease, releasing the new lease no longer stops it.
      script: OldMonitor.java
      status: reported
      source: https://github.com/awslabs/amazon-dynamodb-lock-client/pull/116
      note: That pull request is merged, and describes a fix for this cause. We have not tested it.
      report: dynamodb-lock-client-old-monitor.md

- id: shedlock
  title: ShedLock
  library:
    adapter: shedlock-jdbc-7
    registry: maven
    name: net.javacrumbs.shedlock:shedlock-provider-jdbc-template
    requires: [org.postgresql:postgresql:42.7.15, com.zaxxer:HikariCP:7.1.0]
    backend: postgres
  version: {number: 7.10.1}
  usage: >-
    `JdbcTemplateLockProvider` with `usingDbTime`, on a connection pool. Each client has its own `lockedBy`, as on
    separate hosts. It has no deadline or loss signal.
  docs: https://github.com/lukas-krecan/ShedLock/blob/master/README.md#jdbctemplate
  bugs:
    - title: An unlock after lockAtMostFor ends a newer lease of the same host
      findings: [release/late/two-holders]
      cause: >-
        The statement from `getUnlockStatement` checks the lock's name and `locked_by`, which is the same for every
        lease of a host. If it runs after `lockAtMostFor`, and that host has taken the lock again, it frees the new
        lease. Leases of other hosts are safe.
      script: LateUnlock.java
      status: documented
      source: https://github.com/lukas-krecan/ShedLock/blob/master/README.md#behavior
      note: >-
        In general terms: if a task takes longer than `lockAtMostFor`, "the resulting behavior may be unpredictable
        (more than one process will effectively hold the lock)". The README does not mention the unlock, or that a slow
        one after a timely task is enough.
      report: shedlock-late-unlock.md

- id: spring-integration
  title: Spring Integration
  library:
    adapter: spring-integration-7
    registry: maven
    name: org.springframework.integration:spring-integration-redis
    requires: [redis.clients:jedis:8.0.2]
    backend: redis
  version: {number: 7.2.1}
  usage: >-
    `RedisLockRegistry` on Jedis, in the preferred pub-sub mode, with the optional renewal (`setRenewalTaskScheduler`).
    It waits in `lockInterruptibly`.
  docs: https://docs.spring.io/spring-integration/reference/redis.html#redis-lock-registry
  bugs:
    - title: After a failed unlock, the lock is renewed for ever
      findings: [release/interrupted/stuck]
      cause: >-
        `removeLockKey` stops the renewal only if it has deleted the key, but `unlock` gives up the local lock in any
        case. After a connection error a second `unlock` is refused, and the renewal keeps other processes out until
        this one locks and unlocks that key again, or exits. Without the optional renewal, the key expires.
      script: FailedUnlock.java
      status: undocumented
      note: >-
        Not in the reference manual's section on the registry, its Javadoc, or the issues that a search for unlock and
        renewal found. Issue 10446 is another bug in `stopRenew`.
      report: spring-integration-failed-unlock.md
    - title: An unlock that timed out deletes the registry's next lease
      findings: [release/late/two-holders]
      cause: >-
        `obtainLock` stores the registry's `clientId` for every lease, and the unlock script compares only that. A
        request that arrives after its call has timed out deletes a lock that the registry has taken since.
      script: LateUnlock.java
      status: undocumented
      note: >-
        Not in the reference manual's section on the registry, its Javadoc, or the issues that a search for delayed
        unlocks found.
      report: spring-integration-late-unlock.md

- id: curator
  title: Apache Curator
  library: {adapter: curator, registry: maven, name: org.apache.curator:curator-recipes, backend: zookeeper}
  version: {number: 5.9.0}
  usage: >-
    One `InterProcessMutex` for each lock, and three retries with exponential backoff. The holder stops when a
    `ConnectionStateListener` reports `SUSPENDED` or `LOST`.
  docs: https://curator.apache.org/docs/recipes-shared-reentrant-lock
  bugs:
    - title: A thread that ignores the loss of its lock can reenter it
      findings: [A.reenter/after-fault/two-holders, A2.try+A.reenter/after-fault/two-holders]
      cause: >-
        `InterProcessMutex.internalLock` counts a reentry in memory, and the end of a session does not reset the count.
        After `LOST`, an `acquire` by the same thread succeeds although another client holds the lock. A thread that
        releases first is safe.
      script: ReenterLost.java
      status: documented
      source: https://curator.apache.org/docs/recipes-shared-reentrant-lock
      note: >-
        In general terms: after `LOST` "it is certain that you no longer hold the lock", so it takes a caller that goes
        on regardless. The page does not say that a later `acquire` may succeed without the lock.
      report: curator-reenter-lost.md
