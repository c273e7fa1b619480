// Package replica is the generator for the probes of an unmodified program. Its clients are replicas: supervised
// processes, which count as holding the lock while they work. It decides no verdict.
//
//	probes.go       which probes an application has
//	play.go         the script of one probe, for the executor
//	steps.go        when replicas start, and faults begin and end
//	group.go        the replicas of a probe, and the waits for them
//	replica.go      the client
//	measure.go      what a run without faults says about the program, or about its set-up
//	work.go         which requests are work, and which are the lock's
//	lease.go        which requests renew or release the lock
//	exits.go        why a replica has failed
//	environment.go  placeholders and variables
//	inherit.go      the variables that a program gets from this process
//	stores.go       the variables by which programs find servers
//	secrets.go      the secrets in an application's commands
//	limiter.go      how many probes run side by side
//	load.go         the command that gives the replicas work
//	turns.go        whether replicas take turns, and so have no leader
//
// An application with tasks has the same group and replicas, and its own probes:
//
//	task_probes.go    which probes it has
//	task_steps.go     when replicas start, and faults begin and end
//	task_measure.go   what a run without faults says about the program, or about its set-up
//	task_events.go    which lines and requests begin or end a task
//	task_requests.go  which requests claim or acknowledge one
package replica
