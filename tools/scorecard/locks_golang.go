package main

// The versions of the rows with a subject must be those in testbed/go.mod.
var goLocks = []lock{clientGo, redsync, etcdMutex, redislock, consul, flock}

var goRedis = []string{"github.com/redis/go-redis/v9@v9.23.0"}

const clientGoDocs = "https://pkg.go.dev/k8s.io/client-go/tools/leaderelection"

var clientGo = lock{
	id: "client-go", title: "client-go leader election", subject: "lib:client-go",
	library: library{adapter: "client-go", registry: goModules, name: "k8s.io/client-go", backend: "kubernetes"},
	version: version{number: "v0.37.4"},
	// Candidates compare renewal times in whole seconds, which takes up to a second off the lease. With 3s,
	// each renewal is in a second of its own.
	ttl: "3s",
	usage: "A `LeaderElector` on a Lease for each acquire, with `ReleaseOnCancel` as in the package's example (it is off by default); " +
		"a leader stops when the context of `OnStartedLeading` ends. " +
		"The library has no try. The adapter's gives up when it sees another leader, " +
		"unless that has not renewed for a ttl: then it waits to take over. " +
		"The newest release, v0.38.0, needs Go 1.27 and was not run.",
	docs: clientGoDocs,
	bugs: []bug{{
		Title: "A leader that lost its Lease takes it back, and is never told",
		// To a script that waits for the next grant, the Lease that was taken back is stuck.
		Findings: []string{"renewal/any/never-told", `B\.release\+pass/after-fault/stuck`},
		Cause: "`renew` calls `tryAcquireOrRenew`, which also acquires a Lease that another leader has held and released meanwhile, " +
			"so the leader's context is not canceled. " +
			"It takes a pause of the leader, or a delay of the reply to its acquire, that is longer than the lease.",
		Script: "silent_retake.go",
		Status: documented, Source: clientGoDocs, Report: "client-go-silent-retake.md",
		Note: `Only in general: the package "does not guarantee that only one client is acting as a leader".`,
	}, {
		Title: "With ReleaseOnCancel, an old leader clears its successor's Lease",
		// It depends on a race after the pause, so not every run of the probes finds it.
		Findings: []string{"retry/any/two-holders"},
		Cause: "`release` decides by the record that it last observed, and then overwrites the one that it has just read. " +
			"Any candidate, the old leader included, can then acquire the Lease while the successor still leads.",
		Script: "stale_release.go",
		Status: documented, Source: clientGoDocs, Report: "client-go-stale-release.md",
		Note: "Only by the same general warning. The source of v0.38.0 has a fix.",
	}, {
		Title:  "With ReleaseOnCancel, a leader that is cut off stops after its successor has begun",
		Cause:  "`renew` first tries to release the Lease, which can take another `RenewDeadline`. Only then is the leader's context canceled.",
		Script: "late_stop.go",
		Status: documented, Source: clientGoDocs, Report: "client-go-late-stop.md",
		Note: "Only by the same general warning.",
	}},
}

var redsync = lock{
	id: "redsync", title: "Redsync", subject: "lib:redsync",
	library: library{adapter: "redsync", registry: goModules, name: "github.com/go-redsync/redsync/v4", requires: goRedis, backend: "redis"},
	version: version{number: "v4.18.1"},
	usage: "`LockContext` and `TryLockContext` on one server, through go-redis with `ContextTimeoutEnabled`. " +
		"The holder calls `ExtendContext` every third of the lease, and stops at `Until`.",
	docs: "https://pkg.go.dev/github.com/go-redsync/redsync/v4",
	bugs: []bug{{
		Title:    "The delayed cleanup of a failed try deletes the lock of a later try",
		Findings: []string{"acquire/late/two-holders"},
		Cause: "`lockContext` uses one random value for all tries, and after each failed try deletes the key if it has that value. " +
			"If that request times out and arrives after a later try has succeeded, it deletes a lock that is held.",
		Script: "late_cleanup.go",
		Status: undocumented, Report: "redsync-late-cleanup.md",
		Note: "Not in the README, the package documentation, or the issues that a search for retries and releases found.",
	}},
}

var etcdMutex = lock{
	id: "etcd-mutex", title: "etcd concurrency.Mutex", subject: "lib:etcd-mutex",
	library: library{
		adapter: "etcd-mutex", registry: goModules, name: "go.etcd.io/etcd/client/v3", backend: "etcd",
		requires: []string{"google.golang.org/grpc@v1.83.2"},
	},
	version: version{number: "v3.7.5"},
	ttl:     "2s", // the server's minimum
	usage: "A `Mutex` for each acquire, on a `Session` that the client keeps until it expires. " +
		`A holder stops when its session ends; etcd warns that "the lease mechanism itself doesn't guarantee mutual exclusion".`,
	docs: "https://pkg.go.dev/go.etcd.io/etcd/client/v3/concurrency",
	bugs: []bug{{
		Title:    "A Lock that fails can leave its key, which blocks all other clients",
		Findings: []string{"acquire/canceled/stuck", "acquire/interrupted/stuck"},
		Cause: "If the transaction in `tryAcquire` is applied but returns an error, `Lock` and `TryLock` return without deleting the key, " +
			"and `Unlock` refuses to. " +
			"`TryLock` also leaves the key if its own delete fails. The key stays until the session ends or uses the lock again, " +
			"so a program that closes its session after an error is not affected.",
		Script: "orphan_key.go",
		Status: undocumented, Report: "etcd-mutex-orphan-key.md",
		Note: `The documentation of Lock says that a canceled call "tries to clean its stale lock entry", and a search of the issues found no report. ` +
			"Pull request 5199 expects a session to recover by locking again.",
	}, {
		Title:  "A late Unlock deletes the next lock of the same session",
		Cause:  "`Unlock` deletes the session's key without comparing its revision.",
		Script: "stale_unlock.go",
		Status: reported, Source: "https://github.com/etcd-io/etcd/issues/22082", Report: "etcd-mutex-stale-unlock.md",
	}},
}

var redislock = lock{
	id: "redislock", title: "bsm/redislock", subject: "lib:redislock",
	library: library{adapter: "redislock", registry: goModules, name: "github.com/bsm/redislock", requires: goRedis, backend: "redis"},
	version: version{number: "v0.10.0"},
	usage: "`Obtain` with a linear backoff, and `Refresh` every third of the lease, as in the README's watchdog. " +
		"It has no deadline, so the holder stops when a refresh is refused, or has failed for a lease.",
	docs: "https://github.com/bsm/redislock#external-watchdog",
}

var consulAPI = library{adapter: "consul", registry: goModules, name: "github.com/hashicorp/consul/api", backend: "consul"}

var consul = lock{
	id: "consul", title: "Consul api.Lock", library: consulAPI,
	version: version{number: "v1.34.5"},
	usage: "A `Lock` with its own session for each acquire, and a lock delay of one lease. The holder stops when the channel that `Lock` returns is closed. " +
		"Failover is long because a session lasts up to twice its ttl, and a waiter that meets the lock delay sleeps for 5s. " +
		"The newest release, v1.35.0, needs Go 1.26.9 and was not run.",
	docs: "https://pkg.go.dev/github.com/hashicorp/consul/api#Lock.Lock",
	bugs: []bug{{
		Title:    "A holder that is cut off is not told that it has lost the lock",
		Findings: []string{"renewal/any/(never-told|told-late)"},
		Cause: "Only `monitorLock` closes the channel, when its blocking query returns. That query has no timeout, " +
			"and `Lock` ignores the result of `RenewPeriodic`. If packets are dropped without a reset, the holder goes on until TCP gives up.",
		Script: "silent_partition.go",
		Status: reported, Source: "https://github.com/hashicorp/consul/issues/18271", Report: "consul-silent-partition.md",
		Note: "The issue was open in the copy that we read.",
	}},
}

var flock = lock{
	id: "flock", title: "gofrs/flock",
	library: library{adapter: "flock", registry: goModules, name: "github.com/gofrs/flock", backend: "none"},
	version: version{number: "v0.13.2"},
	usage:   "A `Flock` for each acquire, exclusive or shared. A waiter polls.",
	docs:    "https://pkg.go.dev/github.com/gofrs/flock",
}
