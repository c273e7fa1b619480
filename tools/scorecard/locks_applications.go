package main

// applicationScript installs and probes the applications.
const applicationScript = "examples/singleton/run.sh"

// leaderElectionDocs is for the package with which Kubernetes' own programs elect a leader.
const leaderElectionDocs = "https://pkg.go.dev/k8s.io/client-go@v0.34.3/tools/leaderelection"

// generalWarning begins the note of a bug that leaderElectionDocs does not name.
const generalWarning = `Only in general: client-go's election "does not guarantee that only one client is acting as a leader". `

// etcdLockNotes warns that a lease does not guarantee mutual exclusion.
const etcdLockNotes = "https://etcd.io/docs/v3.5/learning/why/#notes-on-the-usage-of-lock-and-lease"

// supervisorNote ends the note of a bug that needs an orphan.
const supervisorNote = "It cannot happen in a container or a systemd unit that ends with that process."

// The versions must be those that applicationScript installs.
var applications = []lock{
	{
		id: "kubernetes-python", title: "Kubernetes Python client", application: "controller",
		library: library{adapter: "kubernetes-python", registry: programs, name: "kubernetes", backend: "kubernetes"},
		version: version{number: "37.0.3"},
		usage:   "`LeaderElection` on a Lease. It cannot try, cancel or release, so it is tested in a small controller that exits in `onstopped_leading`.",
		docs:    "https://github.com/kubernetes-client/python/tree/master/kubernetes/base/leaderelection",
		bugs: []bug{{
			Title:    "A leader whose renewal gets no answer is never told to stop",
			Findings: []string{"leader/(interrupted|late)/late-work"},
			Cause: "`LeaseLock` sends its requests with no timeout, and `renew_loop` looks at `renew_deadline` only between them. " +
				"While one hangs, `onstopped_leading` is not called, and another candidate takes the Lease.",
			Script: "hanging_renewal.py",
			Status: undocumented, Report: "kubernetes-python-hanging-renewal.md",
			Note: "Not in the package's README or comments, or the issues that a search for its deadline and timeouts found. " +
				"Kubernetes fixed the same fault in its Go client in 2018 (pull request 65094).",
		}, {
			Title:    "After a pause, the old leader goes on for renew_deadline although it has seen its successor",
			Findings: []string{"leader/paused/late-work"},
			Cause: "`renew_loop` treats a Lease that names another holder like any failed renewal, and tries again until `renew_deadline`, " +
				"which it counts from the end of the pause.",
			Script: "paused_leader.py",
			Status: undocumented, Report: "kubernetes-python-paused-leader.md",
			Note: "Not in the same places. It takes a pause that is longer than the lease. " +
				"It follows client-go, which warns that it does not guarantee a single leader; this package has no such warning.",
		}},
	},
	{
		id: "etcdctl", title: "etcdctl lock", application: "etcdctl",
		library: library{adapter: "etcdctl", registry: programs, backend: "etcd"},
		version: version{number: "3.4.16"},
		usage:   "It runs a shell script that works ten times a second.",
		docs:    "https://github.com/etcd-io/etcd/blob/main/etcdctl/README.md#lock-options-lockname-command-arg1-arg2-",
		bugs: []bug{{
			Title:    "The command runs on after the lock is lost",
			Findings: []string{"leader/(interrupted|paused|late)/late-work"},
			Cause: "With a command, `lockUntilSignal` waits only for that to end, and does not watch its session. " +
				"After an outage or a pause that is longer than `--ttl`, the command runs beside that of the next holder for as long as it likes.",
			Script: "command_goes_on.py",
			Status: documented, Source: etcdLockNotes, Report: "etcdctl-command-goes-on.md",
			Note: "Only in general: etcd warns that a lease does not guarantee mutual exclusion, and the command gets " +
				"`ETCD_LOCK_REV`, with which it can fence. " +
				`The README of etcdctl does not promise to stop it, but says that the lock "will be held until etcdctl is terminated". ` +
				"3.4.16 is from 2021; the script shows the same with etcdctl 3.7.5.",
		}, {
			Title:    "A waiter whose session has expired starts its command without the lock (fixed since)",
			Findings: []string{"standby/(interrupted|paused|late)/late-work"},
			Cause:    "`Mutex.Lock` returns when all older keys are gone, and does not check that its own key still exists.",
			Script:   "expired_waiter.py",
			Status:   reported, Source: "https://github.com/etcd-io/etcd/pull/11408", Report: "etcdctl-expired-waiter.md",
			Note: "That pull request added the check in 2019, but 3.4.16, the newest release on conda-forge, does not have it. " +
				"The script does not show the bug with etcdctl 3.7.5.",
		}, {
			Title:    "The command runs on if etcdctl alone is killed",
			Findings: []string{"leader/orphaned/late-work"},
			Cause:    "Nothing ties the command to etcdctl. After `kill -9`, the lease expires, and the command runs beside that of the next holder.",
			Script:   "orphaned_command.py",
			Status:   documented, Source: etcdLockNotes, Report: "etcdctl-orphaned-command.md",
			Note: "By the same general warning. Its README does not promise to stop the command. " + supervisorNote,
		}},
	},
	{
		id: "consul-lock", title: "consul lock", application: "consul",
		library: library{adapter: "consul-lock", registry: programs, backend: "consul"},
		version: version{number: "1.7.3"},
		usage:   "It runs a shell script that works ten times a second.",
		docs:    "https://developer.hashicorp.com/consul/commands/lock",
		bugs: []bug{{
			Title:    "The child runs on while Consul does not answer",
			Findings: []string{"leader/(interrupted|late)/late-work"},
			Cause: "Only a blocking query with no timeout watches the lock, and failed renewals of the session are ignored. If packets are dropped, " +
				`the child runs beside that of the next holder, although the documentation says that it is terminated if "communication is disrupted".`,
			Script: "silent_partition.py",
			Status: reported, Source: "https://github.com/hashicorp/consul/issues/18271", Report: "consul-lock-silent-partition.md",
			Note: "The issue is open. We cut the link to the agent, which is usually on the same host; issue 9788 reports " +
				"90 s of overlap if the agent is cut off. " +
				"1.7.3 is from 2020. No newer command was run, but the source of its `api.Lock` has the same gap in api v1.35.0.",
		}, {
			Title:    "The child runs on if consul lock alone is killed",
			Findings: []string{"leader/orphaned/late-work"},
			Cause:    "Nothing ties the child to `consul lock`. After `kill -9`, the session expires, and the child runs beside that of the next holder.",
			Script:   "orphaned_command.py",
			Status:   undocumented, Report: "consul-lock-orphaned-command.md",
			Note: "Issue 2489, which is closed, asked the same only for signals that can be caught. " + supervisorNote,
		}},
	},
	{
		id: "kube-scheduler", title: "kube-scheduler", application: "kube-scheduler",
		library: library{adapter: "kube-scheduler", registry: programs, backend: "kubernetes"},
		version: version{number: "1.34.3"},
		usage:   "With its default lease, while pods are created.",
		docs:    "https://kubernetes.io/docs/reference/command-line-tools-reference/kube-scheduler/",
		bugs: []bug{{
			Title:    "After a pause, the old leader works for 10 s although it has seen its successor",
			Findings: []string{"leader/paused/late-work"},
			Cause: "client-go's `renew` treats a Lease that names another holder like any failed renewal, and tries again until `RenewDeadline`, " +
				"which it counts from the end of the pause. Both schedulers bind pods meanwhile.",
			Script: "paused_leader.py",
			Status: documented, Source: leaderElectionDocs, Report: "kubernetes-paused-leader.md",
			Note: generalWarning + "It takes a pause of more than 15 s. client-go v0.38.0 stops at once only with its new option `Recovery`.",
		}, {
			Title:    "A leader whose Lease requests hang binds pods for 2 s after its lease",
			Findings: []string{"leader/(interrupted|late)/late-work"},
			Cause: "It gives up 12 s after its last renewal, but client-go then tries to release the Lease before it stops the work. " +
				"That request hangs or is retried for another 5 s, and the lease is 15 s.",
			Script: "late_stop.py",
			Status: documented, Source: leaderElectionDocs, Report: "kube-scheduler-late-stop.md",
			Note: generalWarning + "Its other requests must still succeed, and a standby does not always take over within those 2 s. " +
				"The source of client-go v0.38.0 has the same order; pull request 139991 proposes to change it.",
		}, {
			Title:    "An old leader that is terminated clears its successor's Lease",
			Findings: []string{"lock/any/overwrite"},
			Cause: "client-go's `release` decides by the record that it last observed, and then overwrites the one that it has just read. " +
				"It takes a SIGTERM during a pause of more than 15 s. Any standby can then acquire the Lease while the successor still leads.",
			Script: "stale_release.py",
			Status: documented, Source: leaderElectionDocs, Report: "kube-scheduler-stale-release.md",
			Note: generalWarning + "By the source of client-go, v0.33.5 does not have the fault, v0.37.4 has it, and v0.38.0 has a fix.",
		}},
	},
	{
		id: "kube-controller-manager", title: "kube-controller-manager", application: "kube-controller-manager",
		library: library{adapter: "kube-controller-manager", registry: programs, backend: "kubernetes"},
		version: version{number: "1.34.3"},
		usage:   "With its default lease and one controller, while replica sets are created.",
		docs:    "https://kubernetes.io/docs/reference/command-line-tools-reference/kube-controller-manager/",
		bugs: []bug{{
			Title:    "After a pause, the old leader works for 10 s although it has seen its successor",
			Findings: []string{"leader/paused/late-work"},
			Cause: "client-go's `renew` treats a Lease that names another holder like any failed renewal, and tries again until `RenewDeadline`, " +
				"which it counts from the end of the pause. Both create a pod for a new replica set meanwhile, and the surplus is deleted again.",
			Script: "paused_leader.py",
			Status: documented, Source: leaderElectionDocs, Report: "kubernetes-paused-leader.md",
			Note: generalWarning + "It takes a pause of more than 15 s. client-go v0.38.0 stops at once only with its new option `Recovery`.",
		}},
	},
	{
		id: "redbeat", title: "RedBeat", application: "redbeat",
		library: library{adapter: "redbeat", registry: programs, backend: "redis"},
		version: version{number: "2.4.2"},
		usage:   "The scheduler of `celery beat`, with one periodic task.",
		docs:    "https://github.com/sibson/redbeat",
	},
	{
		id: "yoyo", title: "yoyo-migrations", application: "yoyo",
		library: library{adapter: "yoyo", registry: programs, backend: "postgres"},
		version: version{number: "9.0.0"},
		usage:   "`yoyo apply` as a job, with slow migrations.",
		docs:    "https://ollycope.com/software/yoyo/latest/",
		bugs: []bug{{
			Title:    "A run that is killed keeps the lock until somebody breaks it",
			Findings: []string{"lock/any/stuck"},
			Cause: "The lock is a committed row of `yoyo_lock` with no expiry, which only its holder deletes. " +
				"After a crash, a SIGTERM or a lost connection it stays, and later runs wait for 10 s and fail.",
			Script: "killed_apply.py",
			Status: documented, Source: "https://manpages.ubuntu.com/manpages/questing/man1/yoyo.1.html", Report: "yoyo-killed-apply.md",
			Note: "It is a choice of design, which never lets two runs overlap: the command `yoyo break-lock` exists for " +
				"it, and the error message names that. " +
				"The manual of 8.2.0 does not say when it is needed. We could not search yoyo's tracker.",
		}},
	},
	{
		id: "lockrun", title: "Lockproof's lockrun", application: "lockrun",
		library: library{adapter: "lockrun", registry: programs, backend: "redis"},
		version: version{number: "unreleased"},
		usage:   "It runs a shell script that works ten times a second.",
		docs:    "../docs/guides/lockrun.md",
	},
	{
		id: "election", title: "Lockproof's election", application: "election",
		library: library{adapter: "election", registry: programs, backend: "redis"},
		version: version{number: "unreleased"},
		usage:   "A small service that works while it leads.",
		docs:    "../docs/guides/election.md",
	},
}
