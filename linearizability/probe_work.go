package linearizability

import (
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A Stint is a time in which one process of a replica worked without interruption.
type Stint struct {
	Client int
	// Units has the true time of each unit of work, in order. It is not empty.
	Units []time.Duration
	// started is when the process started.
	started time.Duration
}

// From returns the time of the first unit.
func (s Stint) From() time.Duration { return s.Units[0] }

// To returns the time of the last unit.
func (s Stint) To() time.Duration { return s.Units[len(s.Units)-1] }

// Stints returns the work in the history of an application's probe, in the order of its beginning. A service
// interrupts its work if it pauses for long enough to have lost the lock and got it back. A job never does.
func Stints(p *history.Params, h history.Events) (all []Stint) {
	if p.Profile == nil {
		return nil
	}
	started, current := map[int]time.Duration{}, map[int]int{} // by client; current is 1 + an index of all
	for _, e := range h {
		at, i := time.Duration(e.At), current[e.Client]-1
		switch {
		case e.Op == history.OpStart:
			started[e.Client], current[e.Client] = at, 0
		case e.Op != history.OpWork:
		case i >= 0 && (p.Profile.Work.Job || at-all[i].To() <= max(p.TTL/2, 2*p.Profile.Work.Every.D())):
			all[i].Units = append(all[i].Units, at)
		default:
			all = append(all, Stint{e.Client, []time.Duration{at}, started[e.Client]})
			current[e.Client] = len(all)
		}
	}
	return all
}

// worksAlone requires that no replica works after another has taken over.
func (c *probeCheck) worksAlone() {
	stints := Stints(c.Params, c.x.h)
	for i, later := range stints {
		c.tally.count(notExempt)
		for _, earlier := range stints[:i] {
			if earlier.Client == later.Client || earlier.To() <= later.From() {
				continue
			}
			// A replica that was held up may come back in the middle of its successor's stint.
			stale, successor := earlier, later
			if slices.ContainsFunc(c.faults, func(f episode) bool {
				return f.client == later.Client && f.op != history.OpOutage && f.overlaps(later.started, later.From())
			}) {
				stale, successor = later, earlier
			}
			// The order could be right if either stint was recorded late.
			overlap := min(earlier.To()-later.From(), later.To()-earlier.From())
			certain := min(c.running(later.From(), earlier.To()), c.running(earlier.From(), later.To()))
			if !c.exempt(overlap <= history.WorkSlack, exemptSameTime) {
				s := verdict.Symptom{Undecided: certain <= history.WorkSlack, Note: "both work"}
				c.lateWork(s, stale, successor.From(), stale.To(), fmt.Sprintf("c%d had taken over", successor.Client))
			}
		}
	}
}

// running returns how much of the time between two times was no stall.
func (c *probeCheck) running(from, to time.Duration) time.Duration {
	return to - from - c.Stalled(from, to)
}

// worksWithinLease requires that no replica works after its lease has ended, whether or not another has noticed that
// yet. The end is known only if the last request of its lock has stated the lease: any other may have renewed it.
func (c *probeCheck) worksWithinLease() {
	for _, stint := range Stints(c.Params, c.x.h) {
		var ended, late time.Duration
		for _, at := range stint.Units {
			q := c.lastRequestEvent(stint.Client, at)
			if end := time.Duration(q.At + q.Value); q.Value > 0 && at-end > history.WorkSlack && (late == 0 || end == ended) {
				ended, late = end, at
			}
		}
		if late > 0 {
			s := verdict.Symptom{Undecided: c.running(ended, late) <= history.WorkSlack, Note: "works without a lease"}
			c.lateWork(s, stint, ended, late, "its lease had ended")
		}
	}
}

// lateWork completes and adds the symptom of a stint that went on until last, after it had to end.
//
// No replica can keep a unit of work from following a pause. It could know of its loss a renewal's interval after
// its next request, and a lease after the pause in any case. A replica that waits for a delayed message is held up
// likewise, but runs; so that excuses only the one unit that was under way.
func (c *probeCheck) lateWork(s verdict.Symptom, stint Stint, hadToEnd, last time.Duration, reason string) {
	from := max(hadToEnd, stint.From())
	s.Kind, s.Client, s.At = verdict.LateWork, stint.Client, last
	single := len(stint.Units) == 1 && !slices.ContainsFunc(c.x.h, func(e history.Event) bool {
		return e.Op == history.OpWork && e.Client == stint.Client && int64(hadToEnd) < e.At && e.At < int64(last)
	})
	for _, f := range c.faults {
		if f.op == history.OpDelay && f.client == stint.Client && f.overlaps(hadToEnd, hadToEnd) && single {
			s.Limitation = true
		}
		if f.op != history.OpPause || f.client != stint.Client || f.from < stint.started || f.from > hadToEnd || f.to > last {
			continue
		}
		knows := f.to + c.TTL
		if i := slices.IndexFunc(c.requests, func(q history.Event) bool { return q.Client == f.client && q.At > int64(f.to) }); i >= 0 {
			knows = min(knows, time.Duration(c.requests[i].At)+c.TTL/3)
		}
		from, s.Limitation = max(from, f.to), last <= knows
		s.Undecided = last > knows && last-c.Stalled(f.to, last) <= knows
	}
	length := max(last-from, time.Millisecond)
	s.Timing = length < c.TTL
	if s.Limitation {
		s.Kind, s.Undecided = verdict.StaleHolder, false
	} else if s.Timing && c.missedRenewal(hadToEnd) { // such a stall is like a pause
		s.Undecided = true
	}
	c.exempt(s.Undecided, exemptStalled)
	s.Note += " for " + humanize.Duration(length)
	c.add(s, "still worked %s after %s", humanize.Duration(max(last-hadToEnd, time.Millisecond)), reason)
}

// claimsRespected requires that no replica writes the record of a lock during the lease of another.
func (c *probeCheck) claimsRespected() {
	last := map[string]history.Event{} // by lock
	for _, e := range c.x.h {
		if e.Op != history.OpClaim {
			continue
		}
		held := last[e.Lock]
		last[e.Lock] = e
		left := time.Duration(held.At + held.Value - e.At)
		if held.Phase == history.Info && left > 0 || e.Phase == history.Info {
			c.tally.count(exemptUnknownOutcome)
			continue
		}
		c.tally.count(notExempt)
		if held.Client != e.Client && left > history.WorkSlack {
			s := verdict.Symptom{Kind: verdict.Overwrite, Client: e.Client, At: time.Duration(e.At), Timing: true, Note: "overwrites a valid lease"}
			c.add(s, "overwrote the lease of c%d, which had %s left", held.Client, humanize.Duration(left))
		}
	}
}

// workResumes requires that some replica works, whenever no fault keeps it from that. A crash is no such fault.
func (c *probeCheck) workResumes() {
	if c.Profile.Work == (history.Work{}) {
		return
	}
	var last time.Duration
	check := func(at time.Duration) {
		for _, f := range c.faults {
			if f.from <= at {
				last = max(last, min(f.to, at))
			}
		}
		if s, late := c.overdue(last, at, c.Profile.WorkLimit(c.TTL)); late {
			s.Kind, s.Client, s.Note = verdict.Stuck, 1, "nobody works for "+humanize.Duration(at-last)
			s.Timing = c.Profile.Takeover > 0 // or the wait was far longer than any stall that goes unnoticed
			c.add(s, "did not work for %s without a fault, nor did any other replica", humanize.Duration(at-last))
		}
		last = at
	}
	advances := c.Profile.Work.Progress()
	for _, e := range c.x.h {
		if advances(e) {
			check(time.Duration(e.At))
		}
	}
	check(c.end)
}
