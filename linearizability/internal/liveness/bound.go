package liveness

// This file has what the header of a random run adds to rule 4. Such a run ends with a time without
// faults, and the header states how long a free lock may then go ungranted.

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// statedBound returns how long a client may have to wait for a free lock after HealAt, or 0 if p states
// no bound. The bound is LivenessTTLs times the ttl, and more if the round trips that the oracle allows
// do not fit into that. If LivenessTTLs is 0 and the round trip to the store is known, the bound is the
// time that a waiter needs to take over from a crashed holder. A probe has no stated bound, because its
// lock may have been measured to take longer than the ttl.
func statedBound(p *timeline.Timeline) time.Duration {
	switch {
	case p.TTL == 0 || p.Kind.IsProbe():
		return 0
	case p.LivenessTTLs > 0:
		return p.TTL*time.Duration(p.LivenessTTLs) + p.Oracle.SlowNetwork(&p.Params)
	case p.RoundTrip > 0:
		return limits.Failover(&p.Params)
	}
	return 0
}

// beyondBound returns the part of the wait s that lies after HealAt, and whether there is a stated
// bound that this part exceeds. The bound is extended for timers that fire late, and for a slow server.
func beyondBound(p *timeline.Pass, s index.Span, bound time.Duration) (late index.Span, ok bool) {
	s.From = max(s.From, p.HealAt)
	return s, bound > 0 && p.Running(s.From, s.To, p.SlowReplies...) > bound+p.Index.TimerSlack
}

// grantedAfterHealing returns the result for a run in which no client waited for too long. If nothing
// was granted after HealAt, the result is Unknown, because the run then does not show that the lock
// still works.
func grantedAfterHealing(p *timeline.Pass, bound time.Duration) verdict.Property {
	// The cases of such a run are its grants after HealAt, and not the waits that were timed. An earlier
	// grant is exempt. So is an acquire that was still in progress at the end of the history, because it
	// might yet have been granted.
	p.Tally = index.Tally{}
	granted := 0    // the number of locks with a grant after HealAt
	requested := "" // the first lock with an acquire in progress after HealAt
	for _, l := range p.Index.Locks {
		early := l.GrantsBefore(p.HealAt)
		p.Tally[index.ExemptDisturbed] += early
		p.Tally[index.NotExempt] += len(l.Grants) - early
		granted += min(1, len(l.Grants)-early)
		for _, k := range l.Acquires {
			if k.Ended < 0 {
				p.Tally.Count(index.ExemptCutShort)
			}
			if k.Returned() && k.To >= p.HealAt || k.Ended < 0 {
				requested = cmp.Or(requested, l.Name)
			}
		}
	}
	after := index.Text(p.HealAt)
	switch {
	case granted > 0 || len(p.Symptoms) > 0: // a symptom says why nothing was granted, and replaces this text
		return verdict.Property{Verdict: verdict.OK, Detail: fmt.Sprintf(
			"%s granted after %s, none stalled for more than %s", humanize.Counted(granted, "lock"), after, index.Text(bound))}
	case requested == "":
		return verdict.Property{Verdict: verdict.Unknown, Detail: "no lock was requested after " + after}
	}
	return verdict.Property{Verdict: verdict.Unknown, Detail: fmt.Sprintf(
		"%s was requested after %s and not granted, but the run ended at %s, before the limit of %s%s",
		requested, after, index.Text(p.End), index.Text(bound), errorNote(p.Index.ByName[requested]))}
}

// errorNote returns a suffix for a message about a lock that was never granted. The suffix quotes
// the most frequent error of the lock's acquires, because that error is the likely cause. errorNote
// returns "" if l was granted, or if no acquire recorded an error.
func errorNote(l *index.Lock) string {
	if len(l.Grants) > 0 {
		return ""
	}
	all := 0                 // the number of acquires that returned without a grant
	seen := map[string]int{} // how many of them ended with each error text
	text := ""               // the most frequent error text so far
	for _, t := range l.Attempts {
		if !t.Returned() || t.Op == history.OpInspect || t.Revived {
			continue
		}
		all++
		if detail := t.Result.Detail; detail != "" {
			seen[detail]++
			if seen[detail] > seen[text] {
				text = detail
			}
		}
	}
	if text == "" {
		return ""
	}
	return fmt.Sprintf("; it was never granted: %d of %s ended with %q", seen[text], humanize.Counted(all, "acquire"), text)
}

const (
	// crashTTLs is how long, in ttls, a permit may be unusable if a client took it and crashed before
	// its acquire returned. The lease lasts for one ttl, and a waiter may need up to one more ttl
	// until it polls again.
	crashTTLs = 2
	// transitTrips is how many round trips a client needs to take or to release a permit: one read
	// and one write. During that time the permit is in use, but the history shows no holder.
	transitTrips = 2
)

// permitsUsed checks that a semaphore does not have both a free permit and a waiter for longer than
// the stated bound.
//
// The waits of all clients count together. An interval goes on after a grant if there is still a
// free permit and a waiter. Otherwise a stuck permit would go unnoticed as long as every waiter
// soon gets another permit. For example, each wait in this faulty semaphore is short, but there is
// always both a waiter and a permit that no client holds:
//
//	permit 1  |== c1 ==|== c2 ==|== c3 ==|== c1 ==|
//	permit 2  . . . . . . . . . . . . . . . . . . .   leaked: no client knows that it has it
//	waiting    c2, c3   c3, c1   c1, c2   c2, c3
func permitsUsed(p *timeline.Pass, bound time.Duration) {
	if p.Permits() == 1 {
		return
	}
	for _, l := range p.Index.Locks {
		if late, ok := idlePermit(p, l, bound); ok {
			// Name a client that was waiting when the limit was exceeded.
			k := l.Acquires[slices.IndexFunc(l.Acquires, func(k *index.Call) bool { return k.From < late.To && late.To <= k.Finished })]
			p.Report(stuckDuring(p, k, late), []int{k.Began, p.LastGrant(l.Name, late.To)},
				"was waiting when the lock had been requested and held by fewer than %d for %s, limit %s",
				p.Permits(), late.Text(), index.Text(bound))
		}
	}
}

// idlePermit returns the first interval in which the semaphore l had both a free permit and a waiter for
// longer than the stated bound, or false if there is none.
func idlePermit(p *timeline.Pass, l *index.Lock, bound time.Duration) (late index.Span, ok bool) {
	// These two maps say by how much each event changes the number of waiters and holders.
	waiters := map[int]int{}
	holders := map[int]int{}
	for _, k := range l.Acquires {
		waiters[k.Began]++
		waiters[k.Ended]--
	}
	for _, h := range l.Holds {
		holders[h.Began]++
		holders[h.Ended]--
	}
	// Replay the events of this lock. Include all crashes, because a crash names no lock but ends the
	// acquires and holds of its client. While the semaphore is idle, the variable "since" is the
	// start of the idle interval.
	waiting := 0
	holding := 0
	idle := false
	since := time.Duration(0)
	for _, i := range eventsOrCrashes(p, l.Name) {
		e := &p.Index.Events[i]
		if !idle {
			since = e.Time()
		} else if late, ok := beyondBound(p, index.Span{From: since, To: e.Time()}, bound); ok {
			return late, true
		}
		// Around the event e, a permit may have been in use for a while although the history shows no
		// holder; see withoutHolder. The semaphore was not idle for that while, so shorten the interval
		// by moving its start later.
		since = min(e.Time(), max(since, p.HealAt)+withoutHolder(e, waiters[i] < 0, &p.Params))
		waiting += waiters[i]
		holding += holders[i]
		idle = waiting > 0 && holding < p.Permits()
	}
	late, ok = beyondBound(p, index.Span{From: since, To: p.End}, bound)
	return late, ok && idle
}

// eventsOrCrashes returns the positions of the events of a lock and of all crashes, in ascending order.
func eventsOrCrashes(p *timeline.Pass, lock string) []int {
	type key struct{}
	const crashes = "" // no lock has this name
	byLock := timeline.Remember(p.Facts, key{}, func() map[string][]int {
		all := map[string][]int{}
		for i := range p.Index.Events {
			if e := &p.Index.Events[i]; e.Op == history.OpCrash {
				all[crashes] = append(all[crashes], i)
			} else if e.Lock != "" {
				all[e.Lock] = append(all[e.Lock], i)
			}
		}
		return all
	})
	return index.SortedUnique(slices.Concat(byLock[lock], byLock[crashes]))
}

// withoutHolder returns for how long a permit may have been in use around the event e, although the
// history shows no holder. That happens while a client takes or releases a permit, and after a
// client crashes during an acquire. endsAcquire says whether e ends an acquire of the semaphore.
func withoutHolder(e *history.Event, endsAcquire bool, p *history.Params) time.Duration {
	takes := e.Op == history.OpAcquire && e.Phase == history.OK
	releases := e.Op == history.OpRelease && e.Phase != history.Invoke
	switch {
	case e.Op == history.OpCrash && endsAcquire:
		return crashTTLs * p.TTL
	case (takes || releases) && e.Client < len(p.RoundTrips):
		return transitTrips * p.RoundTrips[e.Client]
	}
	return 0
}
