package promises

// This file checks the property "recovery". Its functions checkOverlap and worse are also used for
// the property "lock-linearizability".

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/verdictops"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/model"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// The method "recovery" checks that mutual exclusion is restored soon after an incident. An
// incident is a loss of acknowledged writes by the store, or tampering with the lock's record. No
// lock can prevent a second holder right after an incident. The promise Recovery says for how long
// that excuse lasts:
//
//	            incident
//	               |<-- Recovery -->|
//	c0  |===========================|=======|
//	c1                |=============|==============
//	                      allowed     wrong
func (x *checker) recovery(p *history.Params) verdict.Property {
	limit := p.Promises.Recovery
	switch {
	case limit == 0:
		return notApplicable("not promised: after a lost write, two holders may remain")
	case p.Promises.FencedOnly:
		return notApplicable("cannot be checked: holders of this lock may overlap at any time")
	}
	result := notApplicable("no write was lost and no record was changed from outside")
	for _, l := range x.Locks {
		incidents := x.incidents(l, p)
		if len(incidents) == 0 {
			continue
		}
		found := x.checkOverlap(l, x.recovered(l.Holds, incidents, limit), p.Contract.SharedByThreads)
		if found.Verdict != verdict.Violation {
			found.Detail = cmp.Or(found.Detail,
				"no overlap later than "+index.Text(limit)+" after a lost write or a change from outside")
			result = worse(result, found)
			continue
		}
		// Name the last incident before the overlap.
		next, _ := slices.BinarySearch(incidents, time.Duration(found.At)+1)
		at := incidents[next-1]
		what := "the store lost writes"
		if slices.Contains(l.Edited, at) {
			what = "the record was changed from outside"
		}
		found.Detail = fmt.Sprintf("%s at %s, and after the limit of %s, %s",
			what, index.Text(at), index.Text(limit), found.Detail)
		result = worse(result, found)
	}
	return result
}

// worse returns the result with the worse verdict. Of two results with the same verdict, it returns
// the result whose field At is earlier, or the first argument if the times are equal too.
func worse(a, b verdict.Property) verdict.Property {
	if verdictops.Worst(a.Verdict, b.Verdict) != a.Verdict || a.Verdict == b.Verdict && b.At < a.At {
		return b
	}
	return a
}

// checkOverlap checks that the given holds of l never need more permits than the lock has. A permit
// is room for one writer or for any number of readers. If threadsShare is set, the holds of one
// client can share a permit.
//
// checkOverlap sorts the holds in place. If the result is OK, its Detail is empty, and the caller
// must fill it in.
func (x *checker) checkOverlap(l *index.Lock, holds []*index.Hold, threadsShare bool) verdict.Property {
	slices.SortStableFunc(holds, func(a, b *index.Hold) int { return cmp.Compare(a.From, b.From) })
	m := model.Lock{Permits: x.pass.Permits(), ThreadsShare: threadsShare}
	// Each acquire that was in progress while no permit was free is one case.
	cases, _ := x.pass.Contention(m, l, holds)
	x.tally[index.NotExempt] += cases
	conflict, err := x.pass.Conflict(m, holds, timeline.OwnEnd)
	switch {
	case err != nil:
		return undecided(l, err)
	case conflict == nil:
		return verdict.Property{Verdict: verdict.OK}
	}
	return verdictops.PropertyOf(x.pass.Overlap(conflict))
}

// undecided returns the result Unknown for l. It is used when the search for a legal order of the
// holds has ended with an error, because the search took too long or was canceled.
func undecided(l *index.Lock, err error) verdict.Property {
	return verdict.Property{Verdict: verdict.Unknown, Lock: l.Name, Detail: fmt.Sprintf("%s: undecided: %v", l.Name, err)}
}

// incidents returns the times at which the record of l was tampered with or the store may have lost
// writes, in order and without duplicates.
func (x *checker) incidents(l *index.Lock, p *history.Params) []time.Duration {
	times := slices.Clone(l.Tampered)
	for _, at := range p.LostWrites {
		if at <= x.End {
			times = append(times, at)
		}
	}
	slices.Sort(times)
	return slices.Compact(times)
}

// The method "recovered" returns the parts of the holds that must not overlap. The parameter
// "limit" is how long holds may overlap after an incident. So each part begins at least that long
// after an incident, and ends no later than the next incident.
func (x *checker) recovered(holds []*index.Hold, incidents []time.Duration, limit time.Duration) (parts []*index.Hold) {
	for _, h := range holds {
		from := h.From
		why := index.NotExempt
		for i, incident := range incidents {
			to := h.To
			if i+1 < len(incidents) {
				to = min(to, incidents[i+1])
			}
			if h.ExpiredWhenGranted() || max(from, incident+1) > to {
				// The hold is empty, or has no part between this incident and the next.
				continue
			}
			// Holds may overlap until incident+limit. "due" is that time, moved later for stalls, pauses
			// of the holder and late timers.
			due := x.Deadline(h.Client, incident, limit)
			// A hold that began before "due" may rightly overlap others at first, so it is tallied as
			// exempt. If it began before incident+limit, the incident itself excuses it (ExemptTampered).
			// If it began later, only the extra time up to "due" excuses it (ExemptStalled).
			switch {
			case from < incident+limit:
				why = index.ExemptTampered
			case from < due:
				why = index.ExemptStalled
			}
			if part := *h; due < min(to, x.End) {
				part.From, part.To = max(from, due), to
				parts = append(parts, &part)
			}
		}
		if why != index.NotExempt {
			x.tally.Count(why)
		}
	}
	return parts
}
