package safety

// This file checks a job that is done only once, such as a migration. Its lock must do more than keep
// the replicas from working at the same time. A replica that gets the lock must also see what the
// previous holder has done.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// An attempt is a process of a replica that has worked.
type attempt struct {
	client int
	// started, began and exited are the positions of the process's start, its first unit of work and its
	// exit. exited is -1 if the process outlasted the history.
	started, began, exited int
}

// attempts returns the processes that have worked, in the order of their first units of work.
func attempts(events history.Events) (all []attempt) {
	started := map[int]int{} // by client, the position of the latest start
	working := map[int]int{} // by client, the index in "all" of its process, if that has worked
	for i, e := range events {
		switch n, works := working[e.Client]; {
		case e.Op == history.OpStart:
			started[e.Client] = i
			delete(working, e.Client)
		case e.Op == history.OpWork && !works:
			working[e.Client] = len(all)
			all = append(all, attempt{client: e.Client, started: started[e.Client], began: i, exited: -1})
		case e.Op == history.OpExit && works:
			all[n].exited = i
			delete(working, e.Client)
		}
	}
	return all
}

// jobRunsOnce checks that no replica begins a job that another has finished. For example, c0 reads which
// migrations are pending, c1 applies them and exits, and c0 then gets the lock and applies them again.
//
// The check applies if later replicas found nothing to do in the run without faults. Such a job may
// still be periodic, and be due again by chance. So a repetition counts only if its process had started
// before the job was finished, and if no process that started later has worked. A job in several parts
// is finished when as many processes have each finished one.
func jobRunsOnce(p *timeline.Pass) {
	if !p.HasReplicas() || p.Profile.Work.Once == 0 {
		return
	}
	events := p.Index.Events
	all := attempts(events)
	parts := max(1, p.Profile.Work.Parts)
	finishers := slices.DeleteFunc(slices.Clone(all), func(a attempt) bool { return !finishes(p, a) })
	if len(finishers) < parts {
		return
	}
	finishers = finishers[:parts]
	last := finishers[parts-1]
	if slices.ContainsFunc(all, func(a attempt) bool { return a.started > last.exited }) {
		return
	}
	finished := events[last.exited].Time()
	lapses := func(client int, at time.Duration) bool { return p.ReplicasHaveLease() && p.ReplicaMayLapse(client, at) }
	lapsed := slices.ContainsFunc(finishers, func(a attempt) bool { return lapses(a.client, events[a.exited].Time()) })
	p.Tally.Count(index.NotExempt)
	for _, again := range all {
		at := events[again.began].Time()
		switch {
		case again.began < last.exited:
		case p.Exempts(mayLookUndone(p, at), index.ExemptTampered):
		case p.Exempts(lapsed || lapses(again.client, at), index.ExemptStalled):
			// Either replica may have read the job's state under a lease that the other then took over.
		case p.Exempts(mayHaveBeenDeposed(p, again, events[last.began].Time()), index.ExemptMayHaveExpired):
		default:
			s := verdict.Symptom{Kind: verdict.RanTwice, Note: "does the job again", Client: again.client, At: at, Timing: true}
			p.Report(s, []int{again.started, last.began, last.exited, again.began},
				"began the job %s after c%d had finished it", workTime(at-finished), last.client)
		}
	}
}

// finishes reports whether a has certainly finished the job: it exited with 0, and no fault hit it. A
// process that gets SIGTERM, for example, may exit with 0 and leave the rest to another.
func finishes(p *timeline.Pass, a attempt) bool {
	events := p.Index.Events
	if a.exited < 0 || events[a.exited].Phase != history.OK {
		return false
	}
	return !slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool {
		return f.Hits(a.client) && f.Overlaps(events[a.started].Time(), events[a.exited].Time())
	})
}

// mayHaveBeenDeposed reports whether a fault held a up for so long, before another replica began to work
// at the given time, that a lease could have run out. The history does not show whether a had a lease
// by then. If it had, the job was still to be done when a looked, and a cannot know better.
func mayHaveBeenDeposed(p *timeline.Pass, a attempt, succeeded time.Duration) bool {
	started := p.Index.Events[a.started].Time()
	return !p.Profile.Permanent && slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool {
		// No delay ends a lock that is built into the store, such as an advisory lock.
		harmless := p.Profile.Work.EndsWithProcess && f.Impact() == fault.Delays
		long := succeeded-f.From >= limits.LeastLeaseLeft(p.TTL)
		return f.Hits(a.client) && f.Overlaps(started, succeeded) && long && !harmless
	})
}

// mayLookUndone reports whether a fault before the given time may make a finished job seem to be due. The
// server may have lost its record, or a wrong clock may show the next period of a periodic job.
func mayLookUndone(p *timeline.Pass, at time.Duration) bool {
	return slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool {
		return f.From <= at && (f.Impact() == fault.BreaksContract || f.Impact() == fault.Skews)
	})
}
