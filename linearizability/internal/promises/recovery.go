package promises

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/model"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// recovery checks that a lock is back to one holder within Promises.Recovery of an incident: a
// loss of acknowledged writes, or an external modification of its record. It is mutual exclusion
// from that deadline until the next incident, and the incident excuses no hold then.
//
//	            incident
//	c0  |==========|=======Recovery|======|
//	c1                |===================== - -
//	                   allowed      wrong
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
			found.Detail = cmp.Or(found.Detail, "no overlap later than "+index.Text(limit)+" after a lost write or a change from outside")
			result = worse(result, found)
			continue
		}
		next, _ := slices.BinarySearch(incidents, time.Duration(found.At)+1)
		at, what := incidents[next-1], "the store lost writes"
		if slices.Contains(l.Tampered, at) && !x.pass.IsProbe() {
			what = "the record was changed from outside"
		}
		found.Detail = fmt.Sprintf("%s at %s, and after the limit of %s, %s", what, index.Text(at), index.Text(limit), found.Detail)
		result = worse(result, found)
	}
	return result
}

// worse returns the worse of two results, or the earlier of two that are as bad.
func worse(a, b verdict.Property) verdict.Property {
	if verdict.Worst(a.Verdict, b.Verdict) != a.Verdict || a.Verdict == b.Verdict && b.At < a.At {
		return b
	}
	return a
}

// checkOverlap asks porcupine whether some intervals of a lock fit its permits. An OK has no detail.
func (x *checker) checkOverlap(l *index.Lock, holds []*index.Hold, threadsShare bool) verdict.Property {
	slices.SortStableFunc(holds, func(a, b *index.Hold) int { return cmp.Compare(a.From, b.From) })
	m := model.Lock{Permits: x.pass.Permits(), ThreadsShare: threadsShare}
	cases, _ := x.pass.Contention(m, l, holds)
	x.tally[index.NotExempt] += cases
	conflict, err := x.pass.Conflict(m, holds, timeline.OwnEnd)
	switch {
	case err != nil:
		return undecided(l, err)
	case conflict == nil:
		return verdict.Property{Verdict: verdict.OK}
	}
	return x.pass.Overlap(conflict).AsProperty()
}

func undecided(l *index.Lock, err error) verdict.Property {
	return verdict.Property{Verdict: verdict.Unknown, Lock: l.Name, Detail: fmt.Sprintf("%s: undecided: %v", l.Name, err)}
}

// incidents returns, in order, the times at which a lock's record may have changed without a
// write by its clients.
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

// recovered returns the parts of holds that lie between their client's deadline after an incident and the next incident.
func (x *checker) recovered(holds []*index.Hold, incidents []time.Duration, limit time.Duration) (parts []*index.Hold) {
	for _, h := range holds {
		from, why := h.From, index.NotExempt
		for i, incident := range incidents {
			to := h.To
			if i+1 < len(incidents) {
				to = min(to, incidents[i+1])
			}
			if h.ExpiredWhenGranted() || max(from, incident+1) > to {
				continue
			}
			due := x.Deadline(h.Client, incident, limit)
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
