package main

var (
	redisPy  = library{adapter: "redis-py", registry: pyPI, name: "redis", backend: "redis"}
	kazoo    = library{adapter: "kazoo", registry: pyPI, name: "kazoo", backend: "zookeeper"}
	filelock = library{adapter: "filelock", registry: pyPI, name: "filelock", backend: "none"}

	gitRemoteS3 = library{adapter: "git-remote-s3", registry: pyPI, name: "git-remote-s3", requires: boto3, backend: "s3"}
	newestRedis = []string{"redis==8.2.1"}
)

var pythonLocks = []lock{
	{
		id: "redis-py", title: "redis-py", library: redisPy,
		version: version{number: "8.2.1"},
		usage: "`Lock` with a `timeout`. Nothing renews it, and the holder stops when `owned()` is false. " +
			"A waiter polls with `blocking=False`, since a blocking acquire cannot be canceled.",
		docs: "https://redis.readthedocs.io/en/stable/lock.html",
	},
	{
		id: "kazoo", title: "kazoo", library: kazoo,
		version: version{number: "2.11.0"},
		usage: "`WriteLock` and `ReadLock`, with the session timeout as the lease. " +
			"The holder stops when its state listener reports `SUSPENDED` or `LOST`.",
		docs: "https://kazoo.readthedocs.io/en/latest/api/recipe/lock.html",
		bugs: []bug{{
			Title:    "A failed try can leave its node, which blocks the lock",
			Findings: []string{"acquire/late/stuck", "acquire/interrupted/stuck"},
			Cause: "An acquire that does not get the lock deletes its node in `_best_effort_cleanup`, which tries once and ignores a lost connection. " +
				"If the session survives, the node stays and blocks all others until that session ends.",
			Script: "leaked_node.py",
			Status: reported, Source: "https://github.com/python-zk/kazoo/issues/732",
			Note:   `Its title is: Non-blocking lock acquisition failure can "leak" the ephemeral lock node.`,
			Report: "kazoo-leaked-node.md",
		}},
	},
	{
		id: "nats-semaphore", title: "nats-semaphore",
		library: library{
			adapter: "nats-semaphore", registry: pyPI, name: "nats-semaphore", requires: []string{"nats-py==2.17.0"}, backend: "nats",
		},
		version: version{number: "0.0.3"},
		usage: "An alpha release, used with one slot, automatic renewal and its own waiting; it has no deadline or loss signal. " +
			"Each lock has its own bucket, since every acquire leaves a consumer behind and the probes would reach the server's limit for one bucket.",
		docs: "https://pypi.org/project/nats-semaphore/",
		bugs: []bug{{
			Title:    "One failed renewal ends all renewals",
			Findings: []string{"renewal/interrupted/two-holders", "retry/any/two-holders"},
			Cause: "`_auto_renew` catches errors outside its loop. After one renewal has timed out it logs that and sends no other, " +
				"so the key expires under a holder that can reach the server. " +
				"The timeout is 5 s, which with the default lease, or that of the probes, would be too late for another try anyway.",
			Script: "one_error.py",
			Status: undocumented,
			Note: "The README says that locks are renewed while they are held, and does not mention errors. " +
				"A search of a copy of GitHub's issues found none of this project.",
			Report: "nats-semaphore-one-error.md",
		}, {
			Title:    "With the default memory storage, a context fails every acquire after the server restarts",
			Findings: []string{"(acquire|renewal)/server/stuck"},
			Cause: "By default the bucket is in memory, so a restart removes it. A context provisions it only on first use, " +
				"and from then on raises `NotFoundError`, until somebody uses a new context. The script deletes the bucket in place of a restart.",
			Script: "lost_bucket.py",
			Status: undocumented,
			Note: "The README names memory storage as the default and offers file storage, but does not mention restarts. " +
				"A search of a copy of GitHub's issues found none of this project.",
			Report: "nats-semaphore-lost-bucket.md",
		}, {
			Title:    "Before Python 3.12, a bug in asyncio can make an acquire miss its timeout",
			Findings: []string{"lock/any/call-hangs", ".*/no-fault/call-hangs"},
			Cause: "The timeout cancels the acquire once, and `asyncio.wait_for` in nats-py drops a cancellation that comes together with a reply. " +
				"The acquire then waits until it gets the slot. The script provokes it with short timeouts and a busy event loop.",
			Script: "lost_timeout.py",
			Status: undocumented,
			Note:   "The library uses asyncio correctly; the defect is CPython's issue 86296. A search of a copy of GitHub's issues found none of this project.",
			Report: "nats-semaphore-lost-timeout.md",
		}},
	},
	{
		id: "python-redis-lock", title: "python-redis-lock",
		library: library{adapter: "python-redis-lock", registry: pyPI, name: "python-redis-lock", requires: newestRedis, backend: "redis"},
		version: version{number: "4.0.1"},
		usage:   "`Lock` with `auto_renewal` and its own waiting. It has no deadline or loss signal.",
		docs:    "https://python-redis-lock.readthedocs.io/en/latest/usage.html",
		bugs: []bug{{
			Title:    "One failed renewal ends all renewals",
			Findings: []string{"renewal/interrupted/two-holders"},
			Cause: "`_lock_renewer` catches no exception. An error that redis-py does not retry, such as `READONLY`, ends its thread, " +
				"so the key expires under a holder that can reach the server.",
			Script: "one_error.py",
			Status: undocumented,
			Note: "The documentation offers `auto_renewal` to keep the lock while the process runs. We searched it and a copy of the issues. " +
				"Issues 85 and 91 are about locks that expired despite it, but we saw no mention of this cause.",
			Report: "python-redis-lock-one-error.md",
		}},
	},
	{
		id: "walrus", title: "walrus",
		library: library{adapter: "walrus", registry: pyPI, name: "walrus", requires: newestRedis, backend: "redis"},
		version: version{number: "0.9.8"},
		usage:   "`Lock` with a `ttl` and its own waiting. Nothing renews it, and it has no deadline or loss signal.",
		docs:    "https://walrus.readthedocs.io/en/latest/api.html#walrus.Lock",
		bugs: []bug{{
			Title: "With a ttl under a second, a waiter sleeps on after the lock has expired",
			Cause: "`acquire` waits in `BLPOP` for `ttl // 1000` seconds, and Redis takes 0 to mean for ever. " +
				"It takes a holder that does not release. The probes use a ttl of one second.",
			Script: "short_ttl.py",
			Status: undocumented, Report: "walrus-short-ttl.md",
			Note: "The documentation gives the ttl in milliseconds. Issues 110 and 111 concern the unit of this timeout.",
		}},
	},
	{
		id: "sherlock", title: "sherlock",
		library: library{adapter: "sherlock", registry: pyPI, name: "sherlock", requires: []string{"redis==4.6.0"}, backend: "redis"}, // it requires redis<5
		version: version{number: "0.4.1"},
		usage:   "`RedisLock` with `expire`. The holder calls `renew` every third of the lease, and stops when that is refused, or has failed for a lease.",
		docs:    "https://sher-lock.readthedocs.io/en/latest/",
	},
	{
		id: "pals", title: "PALs",
		library: library{
			adapter: "pals", registry: pyPI, name: "PALs", backend: "postgres",
			requires: []string{"sqlalchemy==2.1.10", "typing_extensions==4.16.0", "psycopg2-binary==2.9.13"},
		},
		version: version{number: "0.4.0"},
		usage:   "A PostgreSQL advisory lock on a pool of SQLAlchemy and psycopg2. It has no loss signal, and a waiter polls.",
		docs:    "https://github.com/level12/pals#usage",
		bugs: []bug{{
			Title: "An acquire that times out can keep the lock",
			Cause: "PostgreSQL can grant a lock and still report `lock timeout`. `_acquire` then neither unlocks nor closes its connection, " +
				"so the lock stays for as long as the `Lock` object. The adapter does not use the blocking acquire, which cannot be canceled.",
			Script: "timeout_race.py",
			Status: undocumented, Report: "pals-timeout-race.md",
			Note: "A search of the issues found no report. Issue 147 of madelson/DistributedLock is the same race in another library.",
		}},
	},
	{
		id: "filelock", title: "filelock", library: filelock,
		version: version{number: "4.7.0"},
		usage:   "A reentrant `FileLock` for each acquire. A waiter polls.",
		docs:    "https://py-filelock.readthedocs.io/en/latest/",
	},
	{
		id: "git-remote-s3", title: "git-remote-s3", library: gitRemoteS3,
		version: version{number: "0.4.2"},
		usage: "The lock that a push takes on its ref. This is a helper of Git, and documents no API, " +
			"so the adapter calls the two methods that a push calls.",
		docs: "https://github.com/awslabs/git-remote-s3#concurrent-writes",
		bugs: []bug{{
			Title:    "A late release deletes the next holder's lock",
			Findings: []string{"release/(late|interrupted)/two-holders"},
			Cause: "`release_lock` deletes the object without a condition. If the request arrives after the lock has gone stale and was taken over, " +
				"it frees the new holder's lock for a third client.",
			Script: "late_release.py",
			Status: undocumented,
			Note: "The README says that a lock is taken over after 60 s, but not that its old holder then deletes the new one. " +
				"We searched a copy of the issues; pull requests 44 and 67 are the nearest.",
			Report: "git-remote-s3-late-release.md",
		}, {
			Title:    "Two clients can both take over a stale lock",
			Findings: []string{"acquire/(late|interrupted)/two-holders", "takeover-burst/no-fault/two-holders"},
			Cause: "`acquire_lock` reads the lock's age and then deletes it without a condition. If another client takes it over in between, " +
				"that client's new lock is deleted, and both hold it.",
			Script: "double_takeover.py",
			Status: undocumented,
			Note: "The README says that only one of two concurrent pushes succeeds. The script shows two holders, not two successful pushes: " +
				"for that, both must also read the ref again before either has uploaded. " +
				"We searched a copy of the issues; pull requests 44 and 67 are the nearest.",
			Report: "git-remote-s3-double-takeover.md",
		}, {
			Title:    "A client whose clock is ahead takes over a fresh lock",
			Findings: []string{"lock/clock/two-holders"},
			Cause: "`acquire_lock` compares the server's `LastModified` with the client's clock. " +
				"If that is ahead by the TTL, 60 s by default, every lock looks stale.",
			Script: "fast_clock.py",
			Status: undocumented,
			Note:   "The README does not mention clocks. We searched a copy of the issues; issue 3 and pull request 44 discuss the expiry.",
			Report: "git-remote-s3-fast-clock.md",
		}},
	},
}
