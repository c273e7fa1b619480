package promises

// This file checks the property progress: once the faults have healed, a lock that is free and
// requested must be granted in time.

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

// A moment is a time, together with the event that a violation cites for that time.
type moment struct {
	at time.Duration
	// event is an index into the history, or -1 for the start or the end of the history.
	event int
}

// momentOf returns the moment of an event, or the end of the history if event is -1.
func (x *checker) momentOf(event int) moment { return moment{x.TimeOrEnd(event), event} }

func byTime(a, b moment) int { return cmp.Compare(a.at, b.at) }

// An idleTime is an interval in which a lock was idle: a client was asking for the lock, and the
// lock or one of its permits was free. The method idleLock also uses the type for intervals in
// which a lock was merely free, or merely asked for.
type idleTime struct{ from, to moment }

// progress checks that, after HealAt, no lock stays both requested and free for longer than
// progressBound. This is how rule 4 of docs/reference/checker.md (Progress) is checked in a random
// run. Package liveness checks that rule in probes.
//
//	c0  |====|
//	c1     |-------waits--------|====
//	         |<----- idle ----->|
//
// If there is no violation, but nothing was granted after HealAt, the result is Unknown, because
// the run then does not show that the lock still works.
func (x *checker) progress(p *history.Params) verdict.Property {
	bound := progressBound(p)
	heal := p.HealAt
	if bound == 0 {
		return notApplicable("ttl or liveness bound not given")
	}
	granted := 0              // the number of locks with a grant after HealAt
	var requested *index.Lock // the first lock with an acquire in progress after HealAt, or nil
	var abandoned *index.Lock // the first lock that is stuck behind a permanent lease, or nil
	for _, l := range x.Locks {
		// Report at most one violation for each lock.
		idle := slices.Concat(x.idleLock(l, bound, x.deathsInQueue(l, p)), x.idlePermit(l, p))
		switch i := slices.IndexFunc(idle, func(t idleTime) bool { return x.tooLong(t, p) }); {
		case i < 0:
		case p.Contract.Lease == history.Permanent && !p.Strict && x.pass.LeftBehind(l.Name, idle[i].to.at):
			// A lock whose leases never expire cannot recover from a lease that a fault left behind.
			abandoned = cmp.Or(abandoned, l)
		default:
			x.stuck(l, idle[i], p)
		}
		// Each grant after HealAt is a case. An earlier grant is exempt, because progress is not
		// required while faults may be active. An acquire that was still in progress at the end of the
		// history is exempt too, because it might yet have been granted.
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
	case len(x.violations) == 0 && abandoned != nil:
		return verdict.Property{Verdict: verdict.OK, Lacks: "an expiry", Detail: fmt.Sprintf(
			"%s stayed taken after a fault; this lock lacks an expiry, and declares %s", abandoned.Name, p.Contract)}
	case len(x.violations) > 0 || granted > 0:
		return x.result(first, "%s granted after %s, none stalled for more than %s",
			humanize.Counted(granted, "lock"), after, index.Text(bound))
	case requested == nil:
		return verdict.Property{Verdict: verdict.Unknown, Detail: "no lock was requested after " + after}
	}
	return verdict.Property{Verdict: verdict.Unknown, Lock: requested.Name, Detail: fmt.Sprintf(
		"%s was requested after %s and not granted, but the run ended at %s, before the limit of %s%s",
		requested.Name, after, index.Text(x.End), index.Text(bound), x.errorNote(requested))}
}

// progressBound returns how long a lock may be idle, or 0 if p sets no bound. The bound is
// LivenessTTLs times the ttl. If LivenessTTLs is 0 and the round trip to the store is known, the
// bound is the time that a waiter needs to take over from a crashed holder.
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

// tooLong reports whether an idle time is longer than progressBound. Only the part after HealAt
// counts, and the bound is extended for stalls of the host and for late timers.
func (x *checker) tooLong(idle idleTime, p *history.Params) bool {
	from := max(idle.from.at, p.HealAt)
	bound := progressBound(p)
	return idle.to.at-from > bound && idle.to.at > x.Deadline(history.AllClients, from, bound)
}

// stuck records the violation that l was idle for too long.
func (x *checker) stuck(l *index.Lock, idle idleTime, p *history.Params) {
	from, to := max(idle.from.at, p.HealAt), idle.to.at
	bound := progressBound(p)
	free := "free"
	granted := "being granted"
	if p.Promises.Holders > 1 {
		free = fmt.Sprintf("held by fewer than %d", p.Promises.Holders)
		granted = "filling up" // its other permits may have been granted meanwhile
	}
	x.violate(l.Name, from, to-from, []int{idle.from.event, idle.to.event},
		"%s was %s and requested for %s (%s-%s) without %s, limit %s%s", l.Name, free, index.Text(to-from),
		index.Text(from), index.Text(to), granted, index.Text(bound), x.errorNote(l))
}

// idleLock returns the intervals in which a client asked for l while nobody held it. It ignores
// free periods that are no longer than "bound", because they cannot be violations.
//
// The waits of different clients are not joined into one interval, because each new waiter may need
// the full time. In some locks, a waiter learns that the holder has died only by watching the
// lock's record stay unchanged for a whole ttl.
//
// The last argument is the result of deathsInQueue for l.
func (x *checker) idleLock(l *index.Lock, bound time.Duration, deaths []moment) (all []idleTime) {
	// Find the periods in which nobody held the lock. The variable "since" is the latest end of the
	// holds so far.
	var free []idleTime
	since := moment{0, -1}
	for _, h := range l.Holds {
		free = append(free, idleTime{since, moment{h.From, h.Began}})
		since = slices.MaxFunc([]moment{{h.Known, h.Ended}, since}, byTime)
	}
	free = append(free, idleTime{since, x.momentOf(-1)})
	free = slices.DeleteFunc(free, func(f idleTime) bool { return f.to.at-f.from.at <= bound })
	// A client may wait for the lock by calling acquire again and again, for example with a short
	// timeout. Such a series of acquires counts as one wait, which is called a demand here. The map
	// has the interval of each client's latest demand.
	demands := map[int]idleTime{}
	for _, k := range l.Acquires {
		// Extend the client's demand by this acquire. Begin a new demand instead if the gap since
		// its last acquire is too long, or if the client crashed or was closed in between.
		client := k.Client
		began, ended := x.momentOf(k.Began), x.momentOf(k.Ended)
		d, known := demands[client]
		if !known || began.at-d.to.at > limits.LongestRetryGap(bound) || x.RestartedBetween(client, d.from.event, began.event) {
			d = idleTime{began, ended}
		}
		d.to = slices.MaxFunc([]moment{ended, d.to}, byTime)
		demands[client] = d
		// Count the demand only from the last crash of a waiter before this acquire. For example, c0
		// crashes while it waits, and its entry stays in the lock's queue until it times out. c1 then
		// retries its acquire, and has to queue behind that entry. The bound is long enough for one
		// such timeout. But if c2 crashes too, the next retry of c1 has to wait for another.
		if n, _ := slices.BinarySearchFunc(deaths, began, byTime); n > 0 {
			d.from = slices.MaxFunc([]moment{d.from, deaths[n-1]}, byTime)
		}
		// Intersect the demand so far with each free period that overlaps this acquire.
		for _, f := range free[sort.Search(len(free), func(i int) bool { return free[i].to.at >= began.at }):] {
			if f.from.at > ended.at {
				break
			}
			all = append(all, idleTime{
				slices.MaxFunc([]moment{d.from, f.from}, byTime),
				slices.MinFunc([]moment{ended, f.to}, byTime),
			})
		}
	}
	return all
}

// deathsInQueue returns, in order, the moments at which clients crashed during an acquire of l. It
// returns nil unless the lock declares DeadWaiters, which means that the entry of a crashed waiter
// stays in the queue for a while.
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
	// crashTTLs is how long, in ttls, a permit may be unusable if a client took it and crashed before
	// its acquire returned. The lease lasts for one ttl, and a waiter may need up to one more ttl
	// until it polls again.
	crashTTLs = 2
	// transitTrips is how many round trips a client needs to take or to release a permit: one read
	// and one write. During that time the permit is in use, but the history shows no holder.
	transitTrips = 2
)

// idlePermit returns the intervals in which the semaphore l had both a free permit and a waiter. It
// returns nil if l is not a semaphore.
//
// The waits of all clients count together. An interval goes on after a grant if there is still a
// free permit and a waiter. Otherwise a stuck permit would go unnoticed as long as every waiter
// soon gets another permit. For example, each wait in this faulty semaphore is short, but there is
// always both a waiter and a permit that no client holds:
//
//	permit 1  |== c1 ==|== c2 ==|== c3 ==|== c1 ==|
//	permit 2  . . . . . . . . . . . . . . . . . . .   leaked: no client knows that it has it
//	waiting    c2, c3   c3, c1   c1, c2   c2, c3
func (x *checker) idlePermit(l *index.Lock, p *history.Params) (all []idleTime) {
	if p.Promises.Holders <= 1 {
		return nil
	}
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
	since := moment{}
	for i := range x.Events {
		e := &x.Events[i]
		if e.Lock != l.Name && e.Op != history.OpCrash {
			continue
		}
		now := moment{e.Time(), i}
		if idle {
			// Record the interval so far.
			all = append(all, idleTime{since, now})
			// Around the event e, a permit may have been in use for a while although the history shows no
			// holder; see withoutHolder. The semaphore was not idle for that while, so shorten the
			// interval by moving its start later.
			since.at = min(e.Time(), max(since.at, p.HealAt)+withoutHolder(e, waiters[i] < 0, p))
		} else {
			since = now
		}
		waiting += waiters[i]
		holding += holders[i]
		idle = waiting > 0 && holding < p.Promises.Holders
	}
	if idle {
		all = append(all, idleTime{since, x.momentOf(-1)})
	}
	return all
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

// errorNote returns a suffix for a message about a lock that was never granted. The suffix quotes
// the most frequent error of the lock's acquires, because that error is the likely cause. errorNote
// returns "" if l was granted, or if no acquire recorded an error.
func (x *checker) errorNote(l *index.Lock) string {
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
