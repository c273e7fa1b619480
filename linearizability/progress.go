package linearizability

import (
	"context"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// lockProgress tracks how long a lock has been requested but not held, after faults have healed.
//
//	c0 |====|                     believes
//	c1    |------------------ok   wants
//	        |<---- stall ---->|
//
// Each client's demand counts separately, because only a client that keeps watching can detect a
// dead holder. A client that retries after a refusal counts as watching, unless its attempts are
// more than half the bound apart.
type lockProgress struct {
	believers int
	// free is the time since which the lock has had no holder, freeAt the event that ended the
	// last belief.
	free    int64
	freeAt  int
	granted bool // there was a grant after HealAt
	wanted  bool
	idle    idlePermit
	demands []int32 // positions in progressChecker.demands
}

// demand is one client's demand for one lock: its number of open acquires, when the demand
// started, and when its last acquire returned.
type demand struct {
	open        int
	from, idle  int64
	fromAt      int
	lock        int32
	incarnation int32 // the client's incarnation when the demand started
}

// longStall is a period without a grant that exceeds the bound.
type longStall struct {
	lock     int32
	from, to int64
	events   []int
	permit   bool // of one permit of a semaphore; others may have been granted
}

// progressChecker is the state of the progress check.
type progressChecker struct {
	x            *index
	heal, bound  int64
	holders      int
	roundTrips   []time.Duration
	locks        []lockProgress // by lock
	demands      []demand
	byPair       map[[2]int32]int32 // finds a demand by lock and client
	incarnations []int32            // per client, the number of crashes and closes
}

// progress checks that after HealAt no lock stays requested and free for longer than the bound.
// Host stalls do not count.
func (c *Checker) progress(_ context.Context, p *history.Params) verdict.Property {
	bound := progressBound(p)
	if bound == 0 {
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "ttl or liveness bound not given"}
	}
	x := &c.index
	w := progressChecker{x: x, heal: int64(p.HealAt), bound: bound,
		holders: p.Promises.Holders, locks: make([]lockProgress, len(x.locks)),
		byPair: map[[2]int32]int32{}, roundTrips: p.RoundTrips}
	crashes := x.crashes
	for i := range x.h {
		e := &x.h[i]
		if e.Op.OfProbe() {
			continue
		}
		switch e.Op {
		case history.OpRead, history.OpWrite, history.OpRenew, history.OpAsk,
			history.OpInspect, history.OpTamper, history.OpLoad, history.OpStore, history.OpGiveUp:
			continue
		case history.OpClose:
			w.restart(e.Client)
			continue
		case history.OpCrash:
			for ; len(crashes) > 0 && crashes[0].event == int32(i); crashes = crashes[1:] {
				s := &w.locks[crashes[0].lock]
				if crashes[0].belief {
					s.endBelief(i, e.At)
				} else {
					d := w.demand(crashes[0].lock, e.Client)
					if found := w.overdue(d, e.At); found != nil {
						return w.violation(found)
					}
					d.open-- // its next incarnation starts over
					s.idle.open--
				}
				if found := w.updatePermits(crashes[0].lock, i, e.At); found != nil {
					return w.violation(found)
				}
				if !crashes[0].belief && s.idle.idle {
					x.tally.count(exemptClientLeft)
					s.idle.since = min(e.At, max(s.idle.since, w.heal)+crashTTLs*int64(p.TTL))
				}
			}
			w.restart(e.Client)
			continue
		}
		found := w.advance(i, e)
		if found == nil {
			found = w.updatePermits(x.byName[e.Lock], i, e.At)
		}
		if found != nil {
			return w.violation(found)
		}
	}
	return w.finish()
}

// advance applies event i.
func (w *progressChecker) advance(i int, e *history.Event) *longStall {
	lock := w.x.byName[e.Lock]
	s := &w.locks[lock]
	if e.Op != history.OpAcquire {
		// Each belief ends only once, at the event noted in the index.
		at, _ := w.x.byGrant.get(e.Grant)
		switch g := &w.x.grants[at]; {
		case e.Op == history.OpResume:
			return w.startBelief(lock, e.At)
		case w.x.endsBelief(i, g):
			s.endBelief(i, e.At)
		}
		return nil
	}
	d := w.demand(lock, e.Client)
	if e.Phase == history.Invoke {
		d.start(i, e.At, w.bound/2, w.incarnationOf(e.Client))
		s.idle.open++
		return nil
	}
	found := w.overdue(d, e.At)
	if found != nil {
		found.events = sortedUnique(append(found.events, i))
		return found
	}
	s.wanted = s.wanted || e.At >= w.heal
	d.open--
	d.idle = e.At
	s.idle.open--
	switch {
	case e.Phase != history.OK:
		return nil
	case e.At < w.heal:
		w.x.tally.count(exemptDisturbed)
	default:
		w.x.tally.count(notExempt)
		s.granted = true
	}
	return w.startBelief(lock, e.At)
}

// startBelief records the start of a belief, which ends the stall of every waiter. It returns a
// stall that exceeded the bound, if any.
func (w *progressChecker) startBelief(lock int32, now int64) *longStall {
	s := &w.locks[lock]
	for _, at := range s.demands {
		if now-s.free <= w.bound {
			break
		}
		if found := w.overdue(&w.demands[at], now); found != nil {
			return found
		}
	}
	s.believers++
	return nil
}

func (w *progressChecker) demand(lock int32, client int) *demand {
	pair := [2]int32{lock, int32(client)}
	at, ok := w.byPair[pair]
	if !ok {
		at = int32(len(w.demands))
		w.byPair[pair] = at
		w.locks[lock].demands = append(w.locks[lock].demands, at)
		w.demands = append(w.demands, demand{from: unset, lock: lock})
	}
	return &w.demands[at]
}

// restart records a crash or a close. The client's next incarnation has to start watching each
// lock again.
func (w *progressChecker) restart(client int) {
	for len(w.incarnations) <= client {
		w.incarnations = append(w.incarnations, 0)
	}
	w.incarnations[client]++
}

func (w *progressChecker) incarnationOf(client int) int32 {
	if client >= len(w.incarnations) {
		return 0
	}
	return w.incarnations[client]
}

func (d *demand) start(i int, at, maxGap int64, incarnation int32) {
	if d.open == 0 && (d.from == unset || d.incarnation != incarnation || at-d.idle > maxGap) {
		d.from, d.fromAt, d.incarnation = at, i, incarnation
	}
	d.open++
}

// endBelief records the end of a belief.
func (s *lockProgress) endBelief(i int, at int64) {
	s.believers--
	if s.believers == 0 {
		s.free, s.freeAt = at, i
	}
}

// overdue returns the stall of an open demand if it exceeds the bound.
func (w *progressChecker) overdue(d *demand, now int64) *longStall {
	s := &w.locks[d.lock]
	if s.believers > 0 || d.open == 0 {
		return nil
	}
	from, at := d.from, d.fromAt
	if s.free > from {
		from, at = s.free, s.freeAt
	}
	from = max(from, w.heal)
	if now-from <= w.bound {
		return nil
	}
	if _, missed := w.x.checkDeadline(history.AllClients, from, now, w.bound, notExempt); !missed {
		return nil
	}
	return &longStall{lock: d.lock, from: from, to: now, events: []int{at}}
}

// finish checks the demands that are still open at the end of the history.
func (w *progressChecker) finish() verdict.Property {
	x := w.x
	for i := range w.demands {
		d := &w.demands[i]
		if found := w.overdue(d, x.end); found != nil {
			return w.violation(found)
		}
		s := &w.locks[d.lock]
		s.wanted = s.wanted || d.open > 0
		x.tally[exemptRunEnded] += d.open
	}
	checked, short := 0, int32(-1)
	for at := range w.locks {
		if found := w.updatePermits(int32(at), -1, x.end); found != nil {
			return w.violation(found)
		}
		switch s := &w.locks[at]; {
		case s.granted:
			checked++
		case s.wanted && short < 0:
			short = int32(at)
		}
	}
	switch {
	case checked == 0 && short >= 0:
		return verdict.Property{Verdict: verdict.Unknown, Lock: x.locks[short].name, Detail: fmt.Sprintf(
			"%s was requested after %s and not granted, but the run ended at %s, before the limit of %s%s%s",
			x.locks[short].name, humanize.Time(w.heal), humanize.Time(x.end), humanize.Time(w.bound),
			x.stallNote(w.heal, x.end), x.errorNote(short))}
	case checked == 0:
		return verdict.Property{Verdict: verdict.Unknown, Detail: "no lock was requested after " + humanize.Time(w.heal) + x.stallNote(w.heal, x.end)}
	}
	return verdict.Property{Verdict: verdict.OK, Detail: fmt.Sprintf("%s granted after %s, none stalled for more than %s%s",
		humanize.Counted(checked, "lock"), humanize.Time(w.heal), humanize.Time(w.bound), x.stallNote(w.heal, x.end))}
}

func (w *progressChecker) violation(s *longStall) verdict.Property {
	x, size, free := w.x, s.to-s.from, "free"
	if s.permit {
		free = fmt.Sprintf("held by fewer than %d", w.holders)
	}
	return verdict.Property{Verdict: verdict.Violation, Lock: x.locks[s.lock].name, At: s.from, Size: size, Events: s.events,
		Detail: fmt.Sprintf("%s was %s and requested for %s (%s-%s) without being granted, limit %s%s%s",
			x.locks[s.lock].name, free, humanize.Time(size), humanize.Time(s.from), humanize.Time(s.to), humanize.Time(w.bound),
			x.stallNote(s.from, s.to), x.errorNote(s.lock))}
}

// errorNote returns a message suffix with the most frequent acquire error of a lock that was
// never granted. That error is the likely cause.
func (x *index) errorNote(lock int32) string {
	const distinct = 1000 // limits the memory if every error is different
	if len(x.locks[lock].grants) > 0 {
		return ""
	}
	all, limit, text := 0, 0, ""
	seen := map[string]int{}
	for i := range x.locks[lock].attempts {
		t := &x.locks[lock].attempts[i]
		if t.retEvent < 0 || t.inspect {
			continue
		}
		all++
		detail := x.h[t.retEvent].Detail
		if _, known := seen[detail]; detail == "" || !known && len(seen) >= distinct {
			continue
		}
		seen[detail]++
		if seen[detail] > limit {
			limit, text = seen[detail], detail
		}
	}
	if limit == 0 {
		return ""
	}
	return fmt.Sprintf("; it was never granted: %d of %s ended with %q", limit, humanize.Counted(all, "acquire"), text)
}

// progressBound returns LivenessTTLs x ttl or, if only the round trip is known, the failover
// bound: ttl x (1 + 2 drift) + two round trips + one poll. 0 means that there is no bound.
func progressBound(p *history.Params) int64 {
	ttl := int64(p.TTL)
	switch {
	case ttl == 0:
		return 0
	case p.LivenessTTLs > 0:
		return ttl * int64(p.LivenessTTLs)
	case p.RoundTrip > 0:
		return ttl + 2*int64(p.MaxDrift()) + 2*int64(p.RoundTrip) + int64(p.PollEvery)
	}
	return 0
}

// idlePermit tracks how long a semaphore has had a free permit while it was requested, after
// faults have healed. A waiter may be granted a different permit, so the demand of all clients
// counts together. A correct lock soon has either no free permit or no waiter:
//
//	permit 1  |== c1 ==|== c2 ==|== c3 ==|== c1 ==|
//	permit 2  - - - - - - - - - - - - - - - - - - -   leaked: its holder does not know
//	requests  c2, c3   c3, c1   c1, c2   c2, c3
type idlePermit struct {
	open int // acquires in progress
	// since is when the permit became free and requested, at event at. Both are valid if idle is
	// set.
	since int64
	at    int
	idle  bool
}

// crashTTLs is how long a permit is lost to an acquire that took it and crashed: a lease, and at
// most another until the next poll.
const crashTTLs = 2

// transitTrips are the round trips in which a client releases or takes a permit, and does not
// believe that it holds it: a read and a write.
const transitTrips = 2

// transit returns how long a permit may have no holder on account of e.
func (w *progressChecker) transit(e *history.Event) int64 {
	takes := e.Op == history.OpAcquire && e.Phase == history.OK
	releases := e.Op == history.OpRelease && e.Phase != history.Invoke
	if !takes && !releases || e.Client >= len(w.roundTrips) {
		return 0
	}
	return transitTrips * int64(w.roundTrips[e.Client])
}

// updatePermits records that event i changed a lock, and returns the stall of a permit that was
// idle until then, if it exceeds the bound. i is -1 at the end of the history.
func (w *progressChecker) updatePermits(lock int32, i int, now int64) *longStall {
	s := &w.locks[lock]
	p := &s.idle
	if w.holders <= 1 {
		return nil
	}
	if from := max(p.since, w.heal); p.idle && now-from > w.bound && now > w.x.deadline(history.AllClients, from, w.bound) {
		return &longStall{lock: lock, from: from, to: now, permit: true, events: sortedUnique([]int{p.at, max(i, p.at)})}
	}
	if i >= 0 {
		p.since = min(now, max(p.since, w.heal)+w.transit(&w.x.h[i]))
	}
	idle := s.believers < w.holders && p.open > 0
	if idle && !p.idle {
		p.since, p.at = now, i
	}
	p.idle = idle
	return nil
}
