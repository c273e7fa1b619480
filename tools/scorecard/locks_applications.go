package main

// applicationScript installs and probes the applications.
const applicationScript = "examples/singleton/run.sh"

// The versions must be those that applicationScript installs.
var applications = []lock{
	{
		id: "kubernetes-python", title: "Kubernetes Python client", application: "controller",
		library: library{adapter: "kubernetes-python", registry: programs, name: "kubernetes", backend: "kubernetes"},
		version: version{number: "37.0.3"},
		usage:   "`LeaderElection` on a Lease. It cannot try, cancel or release, so it is tested in a small controller that exits in `onstopped_leading`.",
		docs:    "https://github.com/kubernetes-client/python/tree/master/kubernetes/base/leaderelection",
	},
	{
		id: "etcdctl", title: "etcdctl lock", application: "etcdctl",
		library: library{adapter: "etcdctl", registry: programs, backend: "etcd"},
		version: version{number: "3.4.16"},
		usage:   "It runs a shell script that works five times a second.",
	},
	{
		id: "consul-lock", title: "consul lock", application: "consul",
		library: library{adapter: "consul-lock", registry: programs, backend: "consul"},
		version: version{number: "1.7.3"},
		usage:   "It runs a shell script that works five times a second.",
	},
	{
		id: "kube-scheduler", title: "kube-scheduler", application: "kube-scheduler",
		library: library{adapter: "kube-scheduler", registry: programs, backend: "kubernetes"},
		version: version{number: "1.34.3"},
		usage:   "With its default lease, while pods are created.",
	},
	{
		id: "kube-controller-manager", title: "kube-controller-manager", application: "kube-controller-manager",
		library: library{adapter: "kube-controller-manager", registry: programs, backend: "kubernetes"},
		version: version{number: "1.34.3"},
		usage:   "With its default lease and one controller, while replica sets are created.",
	},
	{
		id: "redbeat", title: "RedBeat", application: "redbeat",
		library: library{adapter: "redbeat", registry: programs, backend: "redis"},
		version: version{number: "2.4.2"},
		usage:   "The scheduler of `celery beat`, with one periodic task.",
	},
	{
		id: "yoyo", title: "yoyo-migrations", application: "yoyo",
		library: library{adapter: "yoyo", registry: programs, backend: "postgres"},
		version: version{number: "9.0.0"},
		usage:   "`yoyo apply` as a job, with slow migrations.",
	},
	{
		id: "lockrun", title: "Lockproof's lockrun", application: "lockrun",
		library: library{adapter: "lockrun", registry: programs, backend: "redis"},
		version: version{number: "unreleased"},
		usage:   "It runs a shell script that works five times a second.",
	},
	{
		id: "election", title: "Lockproof's election", application: "election",
		library: library{adapter: "election", registry: programs, backend: "redis"},
		version: version{number: "unreleased"},
		usage:   "A small service that works while it leads.",
	},
}
