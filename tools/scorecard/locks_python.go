package main

var (
	redisPy  = library{adapter: "redis-py", registry: pyPI, name: "redis", backend: "redis"}
	kazoo    = library{adapter: "kazoo", registry: pyPI, name: "kazoo", backend: "zookeeper"}
	filelock = library{adapter: "filelock", registry: pyPI, name: "filelock", backend: "none"}
)

var pythonLocks = []lock{
	{
		id: "redis-py", title: "redis-py", library: redisPy,
		version: version{number: "8.2.1"},
		usage: "`Lock` with a `timeout`. Nothing renews it, so the holder stops at that time, or when `owned()` is false. " +
			"A waiter polls with `blocking=False`, since a blocking acquire does not say when its lease began.",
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
			Note: `Its title is: Non-blocking lock acquisition failure can "leak" the ephemeral lock node.`,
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
	},
}
