package main

var ioredis = []string{
	"ioredis@6.2.0", "@ioredis/commands@2.4.0", "debug@4.4.3", "denque@2.1.0", "ms@2.1.3", "redis-errors@1.2.0", "standard-as-callback@2.1.0",
}

var nodeLocks = []lock{
	{
		id: "redis-semaphore", title: "redis-semaphore",
		library: library{adapter: "redis-semaphore", registry: npm, name: "redis-semaphore", requires: ioredis, backend: "redis"},
		version: version{number: "5.8.0", option: "wait"},
		usage:   "`Mutex` on ioredis, with automatic refresh and its own waiting. The holder stops when `onLockLost` is called.",
		docs:    "https://github.com/swarthy/redis-semaphore#example-with-lost-lock-handling",
	},
	{
		id: "redlock", title: "redlock",
		library: library{adapter: "redlock-node", registry: npm, name: "redlock", requires: ioredis, backend: "redis-quorum"},
		version: version{number: "4.2.0", requires: []string{"bluebird@3.7.2"}},
		usage: "`Redlock` on ioredis and three independent servers, with its default retries. Nothing extends the lock, so the holder stops at `lock.expiration`. " +
			"Version 5 has only betas.",
		docs: "https://www.npmjs.com/package/redlock/v/4.2.0",
		bugs: []bug{{
			Title:    "An expired lock looks valid if the client's clock is set back",
			Findings: []string{"lock/clock/two-holders"},
			Cause: "`_lock` computes `lock.expiration` from `Date.now()`. If the holder's wall clock is set back, that time is still in the future " +
				"after the servers have expired the lock. A holder that times the lease with its own monotonic clock is not affected.",
			Script: "clock_set_back.mjs",
			Status: undocumented,
			Note: "We searched the README, which does not describe `expiration`, and the issue tracker. " +
				"The Redis page that the README links to warns of a shift of the server's wall clock.",
			Report: "redlock-wall-clock.md",
		}},
	},
}
