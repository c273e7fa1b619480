package timeline

// This file connects the holds of a timeline to package model, which asks Porcupine whether they
// overlap. It also describes an overlap, and counts how often a lock had the chance to allow one.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/model"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// ForModel converts holds to the form that package model checks. The ID of each result is its
// position in the given slice.
//
// end(h) must return the earliest time at which h may have ended. That may be before the recorded
// end of h, for example if a fault excuses an earlier expiry of the lease.
func ForModel(holds []*index.Hold, end func(*index.Hold) time.Duration) []*model.Hold {
	all, values := make([]*model.Hold, len(holds)), make([]model.Hold, len(holds))
	for i, h := range holds {
		m := &values[i]
		*m = model.Hold{ID: i, Client: h.Client, Shared: h.Mode == history.Shared, Token: h.Token}
		// Package model accepts a range of possible times for the start of a hold, and another for
		// its end. Give it only the latest start and the earliest end. That favors the lock,
		// because a shorter hold can only have fewer conflicts.
		m.Acquire = model.At(h.From)
		m.End = model.At(end(h))
		if m.End.To < h.From {
			// The lease may have ended before the hold began. For example, the reply that grants c0 the
			// lock is delayed for longer than the ttl. c0 still had the lock at some unknown instant of
			// its acquire. So pass ranges after all, and let Porcupine find an instant that fits.
			m.Acquire.From = min(h.Acquire.From, h.From)
			m.End.To = h.From
		}
		all[i] = m
	}
	return all
}

// OwnEnd returns the recorded end of h. Pass it to ForModel to check holds without any excuse.
func OwnEnd(h *index.Hold) time.Duration { return h.To }

// Conflict returns nil if the holds are linearizable for m, that is, if a correct lock of the kind
// that m describes could have granted them all. Otherwise it returns a minimal subset of the holds
// that is not linearizable, in their original order. The last argument is passed to ForModel. The
// errors are those of model.Conflict.
func (p *Pass) Conflict(
	m model.Lock, holds []*index.Hold, end func(*index.Hold) time.Duration,
) (conflict []*index.Hold, err error) {
	found, err := p.answers.Conflict(p.Context, m, ForModel(holds, end))
	slices.SortFunc(found, func(a, b *model.Hold) int { return a.ID - b.ID })
	for _, h := range found {
		conflict = append(conflict, holds[h.ID])
	}
	return conflict, err
}

// Overlap returns the symptom for holds that together need more permits than the lock has. The
// argument "conflict" must list these holds in the order in which they began. The symptom is
// attributed to the last hold, because its grant exceeded the limit.
func (t *Timeline) Overlap(conflict []*index.Hold) verdict.Symptom {
	first, last := conflict[0], conflict[len(conflict)-1]
	s := verdict.Symptom{
		Kind:   verdict.TwoHolders,
		Note:   "two holders",
		Lock:   last.Lock,
		Client: last.Client,
		At:     last.From,
		Size:   t.End - last.From,
	}
	var holders []string
	for _, h := range conflict {
		// The overlap lasts from the start of the last hold until any of the holds ends.
		s.Size = max(0, min(s.Size, h.To-last.From))
		s.Events = append(s.Events, h.Began, max(h.Began, h.Ended)) // Ended is -1 if h never ended
		holders = append(holders,
			fmt.Sprintf("c%d from %s%s (grant %d)", h.Client, index.Text(h.From), index.ModeNote(h.Mode), h.Grant.ID))
	}
	s.Events = index.SortedUnique(s.Events)
	if len(conflict) > 2 {
		s.Detail = fmt.Sprintf("%d clients held %s for %s, limit %d: %s",
			len(conflict), s.Lock, index.Text(s.Size), t.Permits(), strings.Join(holders, ", "))
		return s
	}
	until := "-" + index.Text(first.To)
	size := index.Text(s.Size)
	if first.To == index.Never {
		until = " to the end of the run"
	}
	if s.Size == 0 {
		size = "at that instant"
	}
	s.Detail = fmt.Sprintf("c%d held %s%s %s%s (grant %d); c%d %s%s at %s (grant %d): overlap %s",
		first.Client, s.Lock, index.ModeNote(first.Mode), index.Text(first.From), until, first.Grant.ID,
		last.Client, t.howBegan(last), index.ModeNote(last.Mode), index.Text(last.From), last.Grant.ID, size)
	return s
}

// howBegan returns the words with which a message says how h began, such as "acquired it".
func (t *Timeline) howBegan(h *index.Hold) string {
	e := &t.Index.Events[h.Began]
	if e.Time() != h.From {
		// No event marks the start of this hold, because package safety has made the hold up to
		// continue an earlier one. For example, it adds a hold for the time in which a write lock is
		// being downgraded to a read lock.
		return "still held it"
	}
	phrases := map[history.Op]string{
		history.OpResume:  "considered it valid again",
		history.OpReenter: "reentered it",
	}
	return cmp.Or(phrases[e.Op], "acquired it")
}

// Contention counts how often a lock had the chance to violate mutual exclusion, given the holds of
// that lock. The lock is full for an acquire while those holds leave no permit for it. The result
// "cases" counts the acquires that were in progress while the lock was full. The result "excess"
// counts those that were granted while it was full.
func (t *Timeline) Contention(m model.Lock, lock *index.Lock, holds []*index.Hold) (cases, excess int) {
	// all has the holds of all clients together, and own has the same holds by
	// client. Both are indexed by history.Mode.
	all := [2]index.IntervalSet{}
	own := [2]index.ClientIntervals{{}, {}}
	for _, h := range holds {
		if h.To > h.From {
			// A hold does not include its end time, but an interval in an IntervalSet does. So subtract
			// 1ns.
			all[h.Mode].Add(h.From, h.To-1)
			if m.ThreadsShare {
				own[h.Mode].Of(h.Client).Add(h.From, h.To-1)
			}
		}
	}
	// full reports whether the holds that overlap [from, to) leave no permit for an acquire of the
	// client in the given mode. If from == to, it considers the holds that began before that instant
	// and still last.
	full := func(client int, mode history.Mode, from, to time.Duration) bool {
		count := func(of history.Mode) int {
			if m.ThreadsShare {
				// The client may share the lock with its own threads, so its own holds do not count.
				return all[of].Overlapping(from, to-1) - own[of].Of(client).Overlapping(from, to-1)
			}
			return all[of].Overlapping(from, to-1)
		}
		if mode == history.Shared {
			return count(history.Exclusive) >= m.Permits
		}
		// All shared holds together take one permit.
		return count(history.Exclusive)+min(1, count(history.Shared)) >= m.Permits
	}
	// countCase adds a case if an acquire that lasted for [from, to) found no permit.
	countCase := func(client int, mode history.Mode, from, to time.Duration) {
		// With one permit, the acquire found no permit if a conflicting hold overlaps any part of the
		// call. That test would be wrong for a semaphore, because it would add up holds that follow
		// each other as if they were concurrent. So for a semaphore, examine only the first and the
		// last instant of the call.
		during := m.Permits == 1 && full(client, mode, from, to)
		if during || full(client, mode, from, min(from+1, to)) || full(client, mode, to-1, to) {
			cases++
		}
	}
	for _, g := range lock.Grants {
		countCase(g.Client, g.Mode, g.Acquire.From, g.Acquire.To)
		if full(g.Client, g.Mode, g.Acquire.To, g.Acquire.To) {
			excess++
		}
	}
	for _, k := range lock.Attempts {
		if k.Op == history.OpAcquire && !k.Revived {
			countCase(k.Client, k.Mode, k.From, k.Finished)
		}
	}
	return cases, excess
}

// FindOverlap returns a symptom if the given holds of l need more permits than the lock has, and
// otherwise nil. If threadsShare is set, the holds of one client can share a permit. Each acquire that
// was in progress while no permit was free is tallied as a case. FindOverlap sorts the holds in place.
func (p *Pass) FindOverlap(l *index.Lock, holds []*index.Hold, threadsShare bool) *verdict.Symptom {
	slices.SortStableFunc(holds, func(a, b *index.Hold) int { return cmp.Compare(a.From, b.From) })
	m := model.Lock{Permits: p.Permits(), ThreadsShare: threadsShare}
	cases, _ := p.Contention(m, l, holds)
	p.Tally[index.NotExempt] += cases
	conflict, err := p.Conflict(m, holds, OwnEnd)
	switch {
	case err != nil:
		return Undecided(l, err)
	case conflict == nil:
		return nil
	}
	return new(p.Overlap(conflict))
}

// Undecided returns the symptom for a search for a legal order on l that has ended with an error, because
// it took too long or was canceled.
func Undecided(l *index.Lock, err error) *verdict.Symptom {
	return &verdict.Symptom{
		Undecided: true, Lock: l.Name, Events: []int{l.Acquires[0].Began}, Detail: fmt.Sprintf("%s: undecided: %v", l.Name, err),
	}
}
