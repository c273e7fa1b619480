package main

var (
	redisson           = library{adapter: "redisson", registry: maven, name: "org.redisson:redisson", backend: "redis"}
	dynamoDBLockClient = library{adapter: "dynamodb-lock-client", registry: maven, name: "com.amazonaws:dynamodb-lock-client", backend: "dynamodb"}
)

// redissonInterrupted is in code that all of Redisson's locks share, so two rows have it and its script.
var redissonInterrupted = bug{
	Title:    "An interrupted acquire leaves a lock that is renewed for ever",
	Findings: []string{"(acquire|reentry|downgrade)/canceled/stuck", "release/(late|interrupted)/stuck"},
	Cause: "If the thread is interrupted while its request is in flight, the call throws, but nothing undoes the acquire. " +
		"When the reply arrives, `RedissonLock.tryAcquireAsync` starts the watchdog, which keeps the lock for as long as the client lives. " +
		"An interrupted reentry likewise leaves one hold too many. " +
		"A finding that names a release is a waiter that was interrupted just as the release woke it.",
	Script: "../redisson/InterruptedLock.java",
	Status: reported, Source: "https://github.com/redisson/redisson/issues/7272", Report: "redisson-interrupted-lock.md",
	Note: "Issue 5358 describes it too. Version 3.16.3 had fixed the same symptom, reported as issue 2714.",
}

var javaLocks = []lock{
	{
		id: "redisson", title: "Redisson", library: redisson,
		version: version{number: "4.8.0"},
		usage: "`RLock` without a lease time, so the watchdog renews it. It waits in `lockInterruptibly`, " +
			"and the holder asks `isHeldByCurrentThread`.",
		docs: "https://github.com/redisson/redisson/blob/master/docs/data-and-services/locks-and-synchronizers.md",
		bugs: []bug{redissonInterrupted, {
			Title:    "One silent connection lets a lock that is taken over another expire",
			Findings: []string{`A2\.try.*/after-fault/lease-lost`, "retry/any/lease-lost"},
			Cause: "One `RenewalTask` renews all exclusive locks of a client, and starts a round only when the last has ended. " +
				"A renewal is retried on the same connection, so this happens with the default settings. " +
				"A reset stalls the round for a few seconds, which harms only a lease as short as that of the probes.",
			Script: "StalledWatchdog.java",
			Status: undocumented, Report: "redisson-stalled-watchdog.md",
			Note: "A search of a copy of GitHub's issues found none with this cause.",
		}},
	},
	{
		id: "redisson-read-write", title: "Redisson read-write lock", library: redisson,
		version: version{number: "4.8.0", option: "read-write"},
		usage:   "`RReadWriteLock`, used like the `RLock` above. A writer may also take the read lock, and downgrade to it.",
		docs:    "https://github.com/redisson/redisson/blob/master/docs/data-and-services/locks-and-synchronizers.md#readwritelock",
		bugs: []bug{redissonInterrupted, {
			Title:    "Releasing a read lock stops the renewal of the write lock",
			Findings: []string{".*read-in-write.*/no-fault/(lease-lost|two-holders)"},
			Cause: "`RedissonReadLock.cancelExpirationRenewal` also cancels the watchdog for exclusive locks of that name and thread. " +
				"If a writer takes and releases the read lock, its write lock expires. No fault is needed.",
			Script: "WriteThenRead.java",
			Status: undocumented, Report: "redisson-write-then-read.md",
			Note: "Not in the manual's section on the lock, or the issues that a search for its watchdog found. " +
				"Issue 4217 was the reverse case, in a downgrade.",
		}},
	},
	{
		id: "dynamodb-lock-client", title: "Amazon DynamoDB Lock Client",
		library: dynamoDBLockClient,
		version: version{number: "1.4.0"},
		usage: "Heartbeats in the background, a session monitor as the loss signal, and `isExpired` before each use. " +
			"A try sets `shouldSkipBlockingWait`.",
		docs: "https://github.com/awslabs/amazon-dynamodb-lock-client/blob/master/README.md",
		bugs: []bug{{
			Title:    "A late heartbeat of an old lease stops the renewal of the new one",
			Findings: []string{"retry/any/lease-lost"},
			Cause: "When a heartbeat is refused, `sendHeartbeat` forgets whichever lease the client has for that key. " +
				"If the heartbeat was delayed for a lease and the client has acquired the lock again, the new lease expires. Its holder is told in time.",
			Script: "LateHeartbeat.java",
			Status: undocumented, Report: "dynamodb-lock-client-late-heartbeat.md",
			Note: "Not in the README, the Javadoc, or the issues that a search for heartbeats found. " +
				"Pull request 116 fixes related races; its description does not name this one.",
		}},
	},
	{
		id: "shedlock", title: "ShedLock",
		library: library{
			adapter: "shedlock-jdbc-7", registry: maven, name: "net.javacrumbs.shedlock:shedlock-provider-jdbc-template", backend: "postgres",
			requires: []string{"org.postgresql:postgresql:42.7.15", "com.zaxxer:HikariCP:7.1.0"},
		},
		version: version{number: "7.10.1"},
		usage: "`JdbcTemplateLockProvider` with `usingDbTime`, on a connection pool. Each client has its own `lockedBy`, " +
			"as on separate hosts. It has no deadline or loss signal.",
		docs: "https://github.com/lukas-krecan/ShedLock/blob/master/README.md#jdbctemplate",
		bugs: []bug{{
			Title:    "A late unlock ends a newer lease of the same host",
			Findings: []string{"release/late/two-holders"},
			Cause: "The statement from `getUnlockStatement` checks the lock's name and `locked_by`, which is the same for every lease of a host. " +
				"If it runs after `lockAtMostFor`, and that host has taken the lock again, it frees the new lease. Leases of other hosts are safe.",
			Script: "LateUnlock.java",
			Status: documented, Source: "https://github.com/lukas-krecan/ShedLock/blob/master/README.md#behavior", Report: "shedlock-late-unlock.md",
			Note: "In general terms: if a task takes longer than `lockAtMostFor`, \"the resulting behavior may be unpredictable " +
				"(more than one process will effectively hold the lock)\". The README does not mention the unlock, " +
				"or that a slow one after a timely task is enough.",
		}},
	},
	{
		id: "spring-integration", title: "Spring Integration",
		library: library{
			adapter: "spring-integration-7", registry: maven, name: "org.springframework.integration:spring-integration-redis", backend: "redis",
			requires: []string{"redis.clients:jedis:8.0.2"},
		},
		version: version{number: "7.2.1"},
		usage: "`RedisLockRegistry` on Jedis, in the preferred pub-sub mode, with the optional renewal (`setRenewalTaskScheduler`). " +
			"It waits in `lockInterruptibly`.",
		docs: "https://docs.spring.io/spring-integration/reference/redis.html#redis-lock-registry",
		bugs: []bug{{
			Title:    "After a failed unlock, the lock is renewed for ever",
			Findings: []string{"release/(interrupted|canceled)/stuck"},
			Cause: "`removeLockKey` stops the renewal only if it has deleted the key, but `unlock` gives up the local lock in any case. " +
				"After a connection error a second `unlock` is refused, and the renewal keeps other processes out " +
				"until this one locks and unlocks that key again, or exits. Without the optional renewal, the key expires.",
			Script: "FailedUnlock.java",
			Status: undocumented, Report: "spring-integration-failed-unlock.md",
			Note: "Not in the reference manual's section on the registry, its Javadoc, or the issues that a search for unlock and renewal found. " +
				"Issue 10446 is another bug in `stopRenew`.",
		}, {
			Title: "An unlock that timed out deletes the registry's next lease",
			Cause: "`obtainLock` stores the registry's `clientId` for every lease, and the unlock script compares only that. " +
				"A request that arrives after its call has timed out deletes a lock that the registry has taken since.",
			Script: "LateUnlock.java",
			Status: undocumented, Report: "spring-integration-late-unlock.md",
			Note: "Not in the reference manual's section on the registry, its Javadoc, or the issues that a search for delayed unlocks found.",
		}},
	},
	{
		id: "curator", title: "Apache Curator",
		library: library{adapter: "curator", registry: maven, name: "org.apache.curator:curator-recipes", backend: "zookeeper"},
		version: version{number: "5.9.0"},
		usage: "One `InterProcessMutex` for each lock, and three retries with exponential backoff. " +
			"The holder stops when a `ConnectionStateListener` reports `SUSPENDED` or `LOST`.",
		docs: "https://curator.apache.org/docs/recipes-shared-reentrant-lock",
		bugs: []bug{{
			Title:    "A thread can reenter a lock that it has lost",
			Findings: []string{`A\.reenter/after-fault/two-holders`},
			Cause: "`InterProcessMutex.internalLock` counts a reentry in memory, and the end of a session does not reset the count. " +
				"After `LOST`, an `acquire` by the same thread succeeds although another client holds the lock. A thread that releases first is safe.",
			Script: "ReenterLost.java",
			Status: documented, Source: "https://curator.apache.org/docs/recipes-shared-reentrant-lock", Report: "curator-reenter-lost.md",
			Note: "In general terms: after `LOST` \"it is certain that you no longer hold the lock\", so it takes a caller that goes on regardless. " +
				"The page does not say that a later `acquire` may succeed without the lock.",
		}},
	},
}
