package promises

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A moment is the time of an event, or the end of the history if that is -1.
type moment struct {
	at    time.Duration
	event int
}

func (x *checker) momentOf(event int) moment { return moment{x.TimeOrEnd(event), event} }

func byTime(a, b moment) int { return cmp.Compare(a.at, b.at) }

// An idleTime is an interval in which a lock was requested, and had a permit that nobody held.
type idleTime struct{ from, to moment }

// progress checks that after HealAt no lock stays requested and free for longer than the bound. It is the form
// that rule 4 takes in a random run, where it applies only after all faults have healed.
//
//	c0 |====|                     holds
//	c1    |------------------ok   waits
//	        |<---- idle ----->|
func (x *checker) progress(p *history.Params) verdict.Property {
	bound, heal := progressBound(p), p.HealAt
	if bound == 0 {
		return notApplicable("ttl or liveness bound not given")
	}
	granted, requested := 0, (*index.Lock)(nil)
	for _, l := range x.Locks {
		idle := slices.Concat(x.idleLock(l, bound, x.deathsInQueue(l, p)), x.idlePermit(l, p))
		if i := slices.IndexFunc(idle, func(t idleTime) bool { return x.tooLong(t, p) }); i >= 0 {
			x.stuck(l, idle[i], p)
		}
		early := l.GrantsBefore(heal)
		x.tally[index.ExemptDisturbed] += early
		x.tally[index.NotExempt] += len(l.Grants) - early
		granted += min(1, len(l.Grants)-early)
		for _, k := range l.Acquires {
			if k.Ended < 0 {
				x.tally.Count(index.ExemptCutShort)
			}
			if k.Returned() && k.To >= heal || k.Ended < 0 {
				requested = cmp.Or(requested, l)
			}
		}
	}
	after := index.Text(heal)
	switch {
	case len(x.violations) > 0 || granted > 0:
		return x.result(first, "%s granted after %s, none stalled for more than %s", humanize.Counted(granted, "lock"), after, index.Text(bound))
	case requested == nil:
		return verdict.Property{Verdict: verdict.Unknown, Detail: "no lock was requested after " + after}
	}
	return verdict.Property{Verdict: verdict.Unknown, Lock: requested.Name, Detail: fmt.Sprintf(
		"%s was requested after %s and not granted, but the run ended at %s, before the limit of %s%s",
		requested.Name, after, index.Text(x.End), index.Text(bound), x.errorNote(requested))}
}

// progressBound returns LivenessTTLs x ttl or, if only the round trip is known, the failover
// bound: ttl x (1 + 2 drift) + two round trips + one poll. 0 means that there is no bound.
func progressBound(p *history.Params) time.Duration {
	ttl := p.TTL
	switch {
	case ttl == 0:
		return 0
	case p.LivenessTTLs > 0:
		return ttl * time.Duration(p.LivenessTTLs)
	case p.RoundTrip > 0:
		return limits.Failover(p)
	}
	return 0
}

func (x *checker) tooLong(idle idleTime, p *history.Params) bool {
	from, bound := max(idle.from.at, p.HealAt), progressBound(p)
	return idle.to.at-from > bound && idle.to.at > x.Deadline(history.AllClients, from, bound)
}

func (x *checker) stuck(l *index.Lock, idle idleTime, p *history.Params) {
	from, to, bound := max(idle.from.at, p.HealAt), idle.to.at, progressBound(p)
	free := "free"
	if p.Promises.Holders > 1 {
		free = fmt.Sprintf("held by fewer than %d", p.Promises.Holders)
	}
	x.violate(l.Name, from, to-from, []int{idle.from.event, idle.to.event},
		"%s was %s and requested for %s (%s-%s) without being granted, limit %s%s", l.Name, free, index.Text(to-from),
		index.Text(from), index.Text(to), index.Text(bound), x.errorNote(l))
}

// idleLock returns the times in which a client asked for a lock that nobody held. Each client counts separately,
// because only one that keeps watching can detect a dead holder. One that retries counts as watching, unless
// it has crashed or was closed, or its attempts are more than half the bound apart.
//
// deaths are the crashes of waiters, in order. A retry queues behind those waiters, so its client's time
// counts from the last crash before the retry.
func (x *checker) idleLock(l *index.Lock, bound time.Duration, deaths []moment) (all []idleTime) {
	free, since := []idleTime(nil), moment{0, -1}
	for _, h := range l.Holds {
		free = append(free, idleTime{since, moment{h.From, h.Began}})
		since = slices.MaxFunc([]moment{{h.Known, h.Ended}, since}, byTime)
	}
	free = append(free, idleTime{since, x.momentOf(-1)})
	free = slices.DeleteFunc(free, func(f idleTime) bool { return f.to.at-f.from.at <= bound })
	demands := map[int]idleTime{} // by client
	for _, k := range l.Acquires {
		client, began, ended := k.Client, x.momentOf(k.Began), x.momentOf(k.Ended)
		d, known := demands[client]
		if !known || began.at-d.to.at > limits.LongestRetryGap(bound) || x.RestartedBetween(client, d.from.event, began.event) {
			d = idleTime{began, ended}
		}
		d.to = slices.MaxFunc([]moment{ended, d.to}, byTime)
		demands[client] = d
		if n, _ := slices.BinarySearchFunc(deaths, began, byTime); n > 0 {
			d.from = slices.MaxFunc([]moment{d.from, deaths[n-1]}, byTime)
		}
		for _, f := range free[sort.Search(len(free), func(i int) bool { return free[i].to.at >= began.at }):] {
			if f.from.at > ended.at {
				break
			}
			all = append(all, idleTime{slices.MaxFunc([]moment{d.from, f.from}, byTime), slices.MinFunc([]moment{ended, f.to}, byTime)})
		}
	}
	return all
}

// deathsInQueue returns, in order, when clients crashed while they asked for l. It returns nothing unless
// the lock declares that a dead waiter keeps its place for a while.
func (x *checker) deathsInQueue(l *index.Lock, p *history.Params) (deaths []moment) {
	if p.Promises.DeadWaiters == 0 {
		return nil
	}
	for _, k := range l.Acquires {
		if x.crashesBy(k, k.Finished) {
			deaths = append(deaths, x.momentOf(x.CrashAfter(k.Began)))
		}
	}
	slices.SortFunc(deaths, byTime)
	return deaths
}

const (
	// crashTTLs is how long a permit is lost to an acquire that took it and crashed: a lease, and at
	// most another until the next poll.
	crashTTLs = 2
	// transitTrips are the round trips in which a client takes or releases a permit without holding it:
	// a read and a write.
	transitTrips = 2
)

// idlePermit returns the times in which a semaphore had a free permit and a waiter. That may be granted a different
// permit, so the demand of all clients counts together. A correct lock soon has either no free permit or no waiter:
//
//	permit 1  |== c1 ==|== c2 ==|== c3 ==|== c1 ==|
//	permit 2  - - - - - - - - - - - - - - - - - - -   leaked: its holder does not know
//	requests  c2, c3   c3, c1   c1, c2   c2, c3
func (x *checker) idlePermit(l *index.Lock, p *history.Params) (all []idleTime) {
	if p.Promises.Holders <= 1 {
		return nil
	}
	waiters, holders := map[int]int{}, map[int]int{} // their changes, by event
	for _, k := range l.Acquires {
		waiters[k.Began]++
		waiters[k.Ended]--
	}
	for _, h := range l.Holds {
		holders[h.Began]++
		holders[h.Ended]--
	}
	waiting, holding, idle, since := 0, 0, false, moment{}
	for i := range x.Events {
		e := &x.Events[i]
		if e.Lock != l.Name && e.Op != history.OpCrash {
			continue
		}
		now := moment{e.Time(), i}
		if idle {
			all = append(all, idleTime{since, now})
			since.at = min(e.Time(), max(since.at, p.HealAt)+withoutHolder(e, waiters[i] < 0, p))
		} else {
			since = now
		}
		waiting, holding = waiting+waiters[i], holding+holders[i]
		idle = waiting > 0 && holding < p.Promises.Holders
	}
	if idle {
		all = append(all, idleTime{since, x.momentOf(-1)})
	}
	return all
}

// withoutHolder returns how long a permit may have no holder on account of e, which may end an acquire.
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

// errorNote returns a message suffix with the most frequent acquire error of a lock that was
// never granted. That error is the likely cause.
func (x *checker) errorNote(l *index.Lock) string {
	if len(l.Grants) > 0 {
		return ""
	}
	all, seen, text := 0, map[string]int{}, ""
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
