package leader

// This file recognizes an application that has no leader, although the user has described it with
// --work. The replicas of a scheduler or a queue take turns: each piece of work goes to whichever
// replica comes first. The checker would report that as two leaders, so the user is told to use
// --task instead. So is the user of a job.

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// ErrTakesTurns means that the replicas take turns at their work, and so must be probed as an
// application with tasks. Play returns it wrapped in a set-up error.
var ErrTakesTurns = errors.New("the replicas take turns without overlapping, so they have no leader. " +
	"To check that each task runs once, replace --work with --task, whose group matches a task's ID, " +
	"as in --task '^begin (\\S+)'")

// ErrJob means that the application is a job. Play returns it wrapped in a set-up error.
var ErrJob = errors.New("the program exits when it has worked, so it is a job, and --work is for services")

// isJob reports whether a process has worked, and has then exited successfully. After the first run, a service may do so
// when it has lost its lock or gets SIGTERM, so the work must also have ended for good, with later processes succeeding.
func isJob(h history.Events, firstRun bool) bool {
	worked := map[int]bool{} // by client, whether its latest process has worked
	finished, idle := false, false
	for _, e := range h {
		switch {
		case e.Op == history.OpWork:
			worked[e.Client], finished, idle = true, finished && firstRun, false
		case e.Op == history.OpStart:
			worked[e.Client] = false
		case e.Op == history.OpFault && e.Fault.Effect == fault.Terminate:
			return false
		case e.Op == history.OpExit && e.Phase == history.OK:
			finished, idle = finished || worked[e.Client], finished
		}
	}
	return finished && (firstRun || idle)
}

// refuseJob returns the set-up error for a job, with the command that tests it.
func refuseJob(app *subjects.Application, backendName string) error {
	flags := "--backend " + humanize.ShellQuote(backendName)
	if app.TTL > 0 {
		flags += " --ttl " + app.TTL.String()
	}
	return fmt.Errorf("%w: %w\nnote: test it with this command:\nlocksim probe %s%s\n"+
		"note: if it has several steps or batches, put their names in a group, as in --task '^begin (\\S+)' --done '^end (\\S+)'",
		executor.ErrSetup, ErrJob, flags, replica.WithoutSecrets(app).AsJob().Arguments())
}

// takesTurns reports whether the history shows replicas that take turns. The work must have passed
// from one replica to another at least twice, and never while the previous replica was still
// working.
func takesTurns(h history.Events, requests []wire.Request) bool {
	// Ignore the turns from the first fault or exit on, because the leader may then rightly change.
	// The later units still show whether a replica was in the middle of its work.
	allUnits := unitsOfWork(h)
	if i := slices.IndexFunc(h, func(e history.Event) bool { return e.Op == history.OpFault || e.Op == history.OpExit }); i >= 0 {
		h = h[:i]
	}
	units := unitsOfWork(h)
	// In this function, a turn is a series of consecutive units of work by the same replica.
	var turns []int // the indexes of the units at which the work passes to another replica
	var gaps int64  // the sum of the times between consecutive units of the same turn
	for i := 1; i < len(units); i++ {
		if units[i].Client != units[i-1].Client {
			turns = append(turns, i)
		} else {
			gaps += units[i].At - units[i-1].At
		}
	}
	// If "gaps" is 0, no turn has two units, so the usual pace of the work is unknown.
	if len(turns) < 2 || gaps == 0 {
		return false
	}
	opening := kindOfWork(units[0])                   // the kind of unit with which a task begins
	usualGap := gaps / int64(len(units)-1-len(turns)) // the mean time between two units of a turn
	// intrudes reports whether the turn that begins with units[i] overlaps the work of the previous
	// replica, which did units[i-1].
	intrudes := func(i int) bool {
		former, unit := units[i-1], units[i]
		switch last := lastAnswered(requests, former.Client, unit.Time()); {
		case lastAnswered(requests, unit.Client, unit.Time()).Outcome() == wire.Refused:
			// The new replica works although the store has just refused it.
			return true
		case last.TookEffect() > former.Time() && (last.Deletes != nil || last.Releases != wire.Hold{}):
			// The previous replica has released a lock or deleted a record since its last unit, so
			// its turn was over.
			return false
		case kindOfWork(units[1]) != opening:
			// The first two units differ, so a task has several kinds of unit, such as "begin" and "end".
			// If the replicas take turns, each turn starts with "begin". Suppose instead that the units are
			// c0 "begin", c1 "begin", c0 "end". The last turn starts with "end", which shows that c1 has
			// worked in the middle of the task of c0.
			return kindOfWork(unit) != opening
		}
		// All units are taken to be of one kind, so judge by the previous replica's pace. For example, c0
		// usually works once a second, and c1 works between two units of c0. If those two units are two
		// seconds apart, c0 has left one unit to c1. If they are one second apart as usual, c0 never
		// stopped, and so both were working.
		next := slices.IndexFunc(allUnits[i:], func(e history.Event) bool { return e.Client == former.Client })
		return next >= 0 && allUnits[i+next].At-former.At < int64(timing.SkipOverMean(time.Duration(usualGap)))
	}
	return !slices.ContainsFunc(turns, intrudes)
}

// unitsOfWork returns the events of h that are units of work.
func unitsOfWork(h history.Events) history.Events {
	return slices.DeleteFunc(slices.Clone(h), func(e history.Event) bool { return e.Op != history.OpWork })
}

// fillsIn reports whether another replica worked only in short gaps in the victim's work, doing the
// units that the victim missed. A gap is short if it leaves no time for a takeover.
//
// Such work shows that the replicas take turns, even if takesTurns has found no sign of it. For
// example, the replicas of a scheduler race for one task every second. Without a fault c0 wins every
// race, and so looks like a leader. Then a fault delays c0, and c1 wins one task. The checker would
// take that task for the work of a second leader.
func fillsIn(p history.Params, h history.Events) (fills bool) {
	usual := p.Profile.Work.Every.D()
	// Rule out a service that works several times per ttl, because that is how a real leader works.
	if usual < timing.LeaderGap(p.TTL) {
		return false
	}
	// Look for work by other replicas in the short gaps between two consecutive units of one replica.
	// WorkIntervals splits each replica's units into series at the long gaps, so every gap within the
	// series w is short.
	for _, w := range limits.WorkIntervals(&p, h) {
		for i := 1; i < len(w.Units); i++ {
			from, to := w.Units[i-1], w.Units[i]
			worksInGap := func(e history.Event) bool { return e.Op == history.OpWork && from < e.Time() && e.Time() < to }
			if !slices.ContainsFunc(h, worksInGap) {
				continue
			}
			// The other replica has filled in only if the gap is the victim's, and is so much longer than
			// usual that the victim must have missed a unit. Work in any other gap means that two replicas
			// really were working at the same time.
			if w.Client != script.Victim || to-from < timing.SkipOverLongest(usual) {
				return false
			}
			fills = true
		}
	}
	return fills
}

// lastAnswered returns the last request of a client whose reply had arrived by the given time, or the
// zero Request if there is none. It ignores requests that only maintain a connection, such as pings.
func lastAnswered(requests []wire.Request, client int, at time.Duration) wire.Request {
	for _, q := range slices.Backward(requests) {
		answered := 0 < q.Answered && q.Answered <= at
		if answered && q.Client == client && !q.Background {
			return q
		}
	}
	return wire.Request{}
}
