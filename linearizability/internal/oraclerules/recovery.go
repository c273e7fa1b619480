package oraclerules

import (
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// recovery checks that mutual exclusion is restored soon after an incident. An
// incident is a loss of acknowledged writes by the store, or tampering with the lock's record. No
// lock can prevent a second holder right after an incident. The guarantee Recovery says for how long
// that excuse lasts:
//
//	            incident
//	               |<-- Recovery -->|
//	c0  |===========================|=======|
//	c1                |=============|==============
//	                      allowed     wrong
func (x *checker) recovery(p *timeline.Timeline) {
	limit := p.Oracle.Recovery
	if p.Promises.FencedOnly {
		x.pass.Skip("cannot be checked: holders of this lock may overlap at any time")
		return
	}
	x.pass.Skip("no write was lost and no record was changed from outside")
	for _, l := range x.Locks {
		incidents := x.incidents(l, p)
		if len(incidents) == 0 {
			continue
		}
		x.pass.Held("no overlap later than %s after a lost write or a change from outside", index.Text(limit))
		found := x.pass.FindOverlap(l, x.recoveredParts(l.Holds, incidents, limit), p.Contract.SharedByThreads)
		if found == nil {
			continue
		}
		if found.Undecided {
			x.pass.Symptoms = append(x.pass.Symptoms, *found)
			continue
		}
		// Name the last incident before the overlap.
		next, _ := slices.BinarySearch(incidents, found.At+1)
		at := incidents[next-1]
		what := "the store lost writes"
		if slices.Contains(l.Edited, at) {
			what = "the record was changed from outside"
		}
		found.Detail = fmt.Sprintf("%s at %s, and after the limit of %s, %s",
			what, index.Text(at), index.Text(limit), found.Detail)
		x.pass.Symptoms = append(x.pass.Symptoms, *found)
	}
}

// incidents returns the times at which the record of l was tampered with or the store may have lost
// writes, in order and without duplicates.
func (x *checker) incidents(l *index.Lock, p *timeline.Timeline) []time.Duration {
	times := slices.Clone(l.Tampered)
	for _, at := range p.LostWrites {
		if at <= x.End {
			times = append(times, at)
		}
	}
	slices.Sort(times)
	return slices.Compact(times)
}

// recoveredParts returns the parts of the holds that must not overlap. The parameter
// "limit" is how long holds may overlap after an incident. So each part begins at least that long
// after an incident, and ends no later than the next incident.
func (x *checker) recoveredParts(holds []*index.Hold, incidents []time.Duration, limit time.Duration) (parts []*index.Hold) {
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
			x.pass.Tally.Count(why)
		}
	}
	return parts
}
