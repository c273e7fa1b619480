package linearizability

import (
	"context"
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// stall tracks one lock after the faults were healed: how long a client has requested it
// while nobody held it.
//
//	c0 |====|                     believes
//	c1    |------------------ok   wants
//	        |<---- stall ---->|
//
// Each client's demand counts separately, because only a client that keeps watching can
// find out that a holder is dead. A client that is refused and tries again keeps watching,
// unless more than half of the bound lies between two tries.
type stall struct {
	believers int
	// free is the time since which nobody holds the lock, freeAt the event that ended the
	// last belief.
	free    int64
	freeAt  int
	granted bool // there was a grant after the healing
	wanted  bool
	idle    idlePlace
	demands []int32 // positions in watch.demands
}

// demand is one client's demand for one lock: the number of open acquires, the time since
// which it wants the lock, and the time since which it has no open acquire.
type demand struct {
	open       int
	from, idle int64
	fromAt     int
	lock       int32
	lives      int32 // how often the client had begun anew when the demand began
}

// longStall is a stall that is longer than the bound.
type longStall struct {
	lock     int32
	from, to int64
	events   []int
	place    bool // of a semaphore, of which others may have been granted
}

// watch is the state of the liveness checker.
type watch struct {
	x           *index
	heal, bound int64
	holders     int
	stalls      []stall // by lock
	demands     []demand
	byPair      map[[2]int32]int32 // finds a demand by lock and client
	lives       []int32            // by client, how often it began anew
}

// liveness checks that no lock stalls for longer than the bound after HealAt. Time in which
// the host was stalled does not count.
func (c *Checker) liveness(_ context.Context, p *history.Params) Property {
	bound := livenessBound(p)
	if bound == 0 {
		return Property{Verdict: NotApplicable, Detail: "ttl or liveness bound not given"}
	}
	x := &c.index
	w := watch{x: x, heal: int64(p.HealAt), bound: bound, holders: p.Promises.Holders, stalls: make([]stall, len(x.locks)),
		byPair: map[[2]int32]int32{}}
	crashes := x.crashes
	for i := range x.h {
		e := &x.h[i]
		switch e.Op {
		case history.OpRead, history.OpWrite, history.OpRenew, history.OpGiveUp, history.OpAsk, history.OpInspect, history.OpTamper, history.OpTasks, history.OpLoad, history.OpStore:
			continue
		case history.OpClose:
			w.forgets(e.Client)
			continue
		case history.OpCrash:
			for ; len(crashes) > 0 && crashes[0].event == int32(i); crashes = crashes[1:] {
				s := &w.stalls[crashes[0].lock]
				if crashes[0].belief {
					s.disbelieve(i, e.At)
				} else {
					d := w.demand(crashes[0].lock, e.Client)
					if found := w.long(d, e.At); found != nil {
						return w.property(found)
					}
					d.stop(e.At)
					s.idle.open--
				}
				if found := w.idles(crashes[0].lock, i, e.At); found != nil {
					return w.property(found)
				}
			}
			w.forgets(e.Client)
			continue
		}
		found := w.advance(i, e)
		if found == nil {
			found = w.idles(x.byName[e.Lock], i, e.At)
		}
		if found != nil {
			return w.property(found)
		}
	}
	return w.judge()
}

// advance updates the stalls with event i.
func (w *watch) advance(i int, e *history.Event) *longStall {
	lock := w.x.byName[e.Lock]
	s := &w.stalls[lock]
	if e.Op != history.OpAcquire {
		// Each belief ends only once, at the event noted in the index.
		at, _ := w.x.byGrant.get(e.Grant)
		switch g := &w.x.grants[at]; {
		case e.Op == history.OpResume:
			return w.taken(lock, e.At)
		case w.x.endsBelief(i, g):
			s.disbelieve(i, e.At)
		}
		return nil
	}
	d := w.demand(lock, e.Client)
	if e.Phase == history.Invoke {
		d.start(i, e.At, w.bound, w.livesOf(e.Client))
		s.idle.open++
		return nil
	}
	found := w.long(d, e.At)
	if found != nil {
		found.events = rising(append(found.events, i))
		return found
	}
	s.wanted = s.wanted || e.At >= w.heal
	d.stop(e.At)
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
	return w.taken(lock, e.At)
}

// taken notes the start of a belief. That ends the stall of all who wait for the lock, and it
// returns one that was longer than the bound.
func (w *watch) taken(lock int32, now int64) *longStall {
	s := &w.stalls[lock]
	for _, at := range s.demands {
		if now-s.free <= w.bound {
			break
		}
		if found := w.long(&w.demands[at], now); found != nil {
			return found
		}
	}
	s.believers++
	return nil
}

func (w *watch) demand(lock int32, client int) *demand {
	pair := [2]int32{lock, int32(client)}
	at, ok := w.byPair[pair]
	if !ok {
		at = int32(len(w.demands))
		w.byPair[pair] = at
		w.stalls[lock].demands = append(w.stalls[lock].demands, at)
		w.demands = append(w.demands, demand{from: unset, lock: lock})
	}
	return &w.demands[at]
}

// forgets notes a crash or a close: the client's successor has to watch each lock again.
func (w *watch) forgets(client int) {
	for len(w.lives) <= client {
		w.lives = append(w.lives, 0)
	}
	w.lives[client]++
}

func (w *watch) livesOf(client int) int32 {
	if client >= len(w.lives) {
		return 0
	}
	return w.lives[client]
}

func (d *demand) start(i int, at, bound int64, lives int32) {
	if d.open == 0 && (d.from == unset || d.lives != lives || at-d.idle > bound/2) {
		d.from, d.fromAt, d.lives = at, i, lives
	}
	d.open++
}

func (d *demand) stop(at int64) {
	d.open--
	d.idle = at
}

// disbelieve notes the end of a belief.
func (s *stall) disbelieve(i int, at int64) {
	s.believers--
	if s.believers == 0 {
		s.free, s.freeAt = at, i
	}
}

// long returns the stall of an open demand if it is longer than the bound.
func (w *watch) long(d *demand, now int64) *longStall {
	s := &w.stalls[d.lock]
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
	if _, missed := w.x.overdue(history.AllClients, from, now, w.bound, notExempt); !missed {
		return nil
	}
	return &longStall{lock: d.lock, from: from, to: now, events: []int{at}}
}

// judge judges the demands that were still open when the recording stopped.
func (w *watch) judge() Property {
	x := w.x
	for i := range w.demands {
		d := &w.demands[i]
		if found := w.long(d, x.end); found != nil {
			return w.property(found)
		}
		s := &w.stalls[d.lock]
		s.wanted = s.wanted || d.open > 0
		x.tally[exemptRunEnded] += d.open
	}
	judged, short := 0, int32(-1)
	for at := range w.stalls {
		if found := w.idles(int32(at), -1, x.end); found != nil {
			return w.property(found)
		}
		switch s := &w.stalls[at]; {
		case s.granted:
			judged++
		case s.wanted && short < 0:
			short = int32(at)
		}
	}
	switch {
	case judged == 0 && short >= 0:
		return Property{Verdict: Unknown, Lock: x.locks[short].name, Detail: fmt.Sprintf(
			"%s was requested after %s and not granted, but the run ended at %s, before the limit of %s%s%s",
			x.locks[short].name, humanize.Time(w.heal), humanize.Time(x.end), humanize.Time(w.bound),
			x.stalledNote(w.heal, x.end), x.errorNote(short))}
	case judged == 0:
		return Property{Verdict: Unknown, Detail: "no lock was requested after " + humanize.Time(w.heal) + x.stalledNote(w.heal, x.end)}
	}
	return Property{Verdict: OK, Detail: fmt.Sprintf("%s granted after %s, none stalled for more than %s%s",
		humanize.Counted(judged, "lock"), humanize.Time(w.heal), humanize.Time(w.bound), x.stalledNote(w.heal, x.end))}
}

func (w *watch) property(s *longStall) Property {
	x, size, free := w.x, s.to-s.from, "free"
	if s.place {
		free = fmt.Sprintf("held by fewer than %d", w.holders)
	}
	return Property{Verdict: Violation, Lock: x.locks[s.lock].name, At: s.from, Size: size, Events: s.events,
		Detail: fmt.Sprintf("%s was %s and requested for %s (%s-%s) without being granted, limit %s%s%s",
			x.locks[s.lock].name, free, humanize.Time(size), humanize.Time(s.from), humanize.Time(s.to), humanize.Time(w.bound),
			x.stalledNote(s.from, s.to), x.errorNote(s.lock))}
}

// errorNote returns the most frequent error of a lock's acquires if it was never granted:
// that error is probably the cause.
func (x *index) errorNote(lock int32) string {
	const distinct = 1000 // limits the memory if every error is different
	if len(x.locks[lock].grants) > 0 {
		return ""
	}
	all, most, text := 0, 0, ""
	seen := map[string]int{}
	for i := range x.locks[lock].tries {
		t := &x.locks[lock].tries[i]
		if t.retAt < 0 || t.inspect {
			continue
		}
		all++
		detail := x.h[t.retAt].Detail
		if _, known := seen[detail]; detail == "" || !known && len(seen) >= distinct {
			continue
		}
		seen[detail]++
		if seen[detail] > most {
			most, text = seen[detail], detail
		}
	}
	if most == 0 {
		return ""
	}
	return fmt.Sprintf("; it was never granted: %d of %s ended with %q", most, humanize.Counted(all, "acquire"), text)
}

// livenessBound returns LivenessTTLs leases or, if only the round trip is known, the
// protocol's bound on failover: ttl x (1 + 2 drift) + two round trips + one poll. 0 means
// that there is no bound to check.
func livenessBound(p *history.Params) int64 {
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
