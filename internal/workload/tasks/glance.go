package tasks

// This file has what the scripts need for an early start. If the user has declared the ttl, the test of
// an application begins with a glance, which is the first run cut off after a few tasks. The glance and
// the ttl give an assumed profile, with which the probes have early runs (see workload.Explorer) while the
// application is measured. plan_early.go decides which runs start when.

import (
	"errors"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

// assume returns the profile m with the assumption that a dead replica's task begins again after the
// ttl.
func assume(m history.Profile, ttl history.Duration) history.Profile {
	m.Takeover = ttl
	m.Lease = 0
	return m
}

// isAssumed reports whether m is a result of assume. A measured takeover differs in that it is also
// stored as m.Lease.
func isAssumed(m history.Profile) bool { return m.Takeover > 0 && m.Lease == 0 }

// impatientTTLs is how many ttls the drain of an impatient run waits for a task. The drain begins more
// than one ttl after the fault, so the task has had at least twice the time that the user has declared.
const impatientTTLs = 1

// isImpatient reports whether p is for an early run that takes a task for lost soon after the declared ttl. That
// is so if its fault kills a replica, because the ttl is the declared time for exactly that case. After
// any other fault, the replicas may also need time to reconnect.
//
// Such a loss is shown to the user as unconfirmed, and never decides the verdict. The ttl may be too short.
// For example, a correct queue with a lease of 3s may look for expired leases only every ten seconds.
func isImpatient(p script.Probe) bool {
	return isAssumed(p.Profile) && p.Point.Step != replica.Server && taskFault(&p).Impact() == fault.Kills
}

// glance is the script of the glance. It stores in g.probe.Profile what the first few tasks show. Its
// set-up errors are those with which the first run would have ended at the same point.
func (g *group) glance() {
	// Drop the assumption, so that the replicas get as much time to start as in the first run.
	g.probe.Profile = history.Profile{}
	g.startAndLearn()
	g.awaitFirstEnd()
	g.learnSubmissions()
	g.stopIfMistaken()
	work := g.measureTasks()
	// A few tasks are not enough to tell which requests claim and acknowledge them.
	work.Tasks.Claim = ""
	work.Tasks.Ack = ""
	work.Tasks.AfterTask = ""
	g.probe.Profile.Work = work
}

// errMayBeMistaken ends a glance or an early run whose tasks suggest a mistake in the set-up. It is no
// set-up error, because only the first run sees enough tasks to decide that.
var errMayBeMistaken = errors.New("the set-up may be wrong")

// stopIfMistaken stops the script if the tasks so far suggest a mistake in the set-up. The run then has
// no result, so the user is not shown a violation that the mistake has caused.
func (g *group) stopIfMistaken() {
	if g.explainTasks() != "" {
		g.Stop(errMayBeMistaken)
	}
}
