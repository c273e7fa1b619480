package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
)

var (
	errThrottled = fmt.Errorf("sim: throttled: %w", lock.ErrUnavailable)
	errDenied    = fmt.Errorf("sim: permission denied: %w", lock.ErrRefused)
	errRestart   = fmt.Errorf("sim: connection refused, the store is starting: %w", lock.ErrUnavailable)
	errReset     = errors.New("sim: connection reset by the store")
)

// admit applies the store's faults to an arriving request. It returns false if a fault consumed the
// request.
//
// A request that was in transit when the store went down for a restart or failover is
// lost whenever it arrives, because its connection is gone.
func (s *server) admit(ev *event) bool {
	w, c := s.w, ev.call
	switch {
	case s.down > 0 || c.departedAt < s.brokenAt:
		w.lose(ev, &w.counters.LostRequests)
		return false
	case s.restarting > 0:
		w.counters.Refused++
		s.answer(ev, lock.Record{}, errRestart)
		return false
	case !s.spend():
		w.counters.Throttled++
		s.answer(ev, lock.Record{}, errThrottled)
		return false
	case slices.ContainsFunc(s.active, func(p *activeFault) bool { return p.onArrival(w, p, ev) }):
		return false
	case c.answered && errors.Is(c.err, errDenied):
		// If permission was denied, it is denied for duplicates of the request too.
		w.lose(ev, &w.counters.LostRequests)
		return false
	}
	// The reply to another copy of the request may be held, with faults that have yet to act on it.
	ofReply := c.hits
	c.hits = nil
	w.reach(s.armed, c, fault.Sent)
	taken := w.intercept(ev)
	c.hits = ofReply
	return !taken
}

// resume answers the Waits that an outage has held up, unless one still lasts.
func (s *server) resume() {
	for _, e := range s.entries {
		s.notify(e)
	}
}

// inFailover may or may not apply a request, and never answers: the old leader may have replicated
// it before it crashed.
func inFailover(w *World, _ *activeFault, ev *event) (taken bool) {
	s, c := w.store, ev.call
	if w.choose(w.failover, 2) == 0 {
		w.lose(ev, &w.counters.LostRequests)
		return true
	}
	if c.kind != opWait && c.kind.class() != classRead {
		e := s.entry(c.key)
		_, _ = s.apply(c, e) // the reply is lost
		w.mix(e.hash + s.counter)
	}
	w.lose(ev, &w.counters.LostReplies)
	return true
}

// breakConnections ends every Wait with an indefinite error.
func (s *server) breakConnections() {
	for _, e := range s.entries {
		waiters := e.waiters
		e.waiters = nil
		for _, c := range waiters {
			if c.wait != e {
				continue // dropped by a fault on an earlier reply
			}
			s.answerWait(c, lock.Record{}, errReset)
		}
	}
}

// saveVersion saves the current version of e and prunes those no longer needed.
func (s *server) saveVersion(e *entry) {
	now := s.w.now
	e.versions = append(e.versions, version{state: e.state, at: now, counter: s.counter})
	if len(e.versions)%64 != 0 {
		return
	}
	old := 0
	for old+1 < len(e.versions) && e.versions[old+1].at <= now-s.retention {
		old++
	}
	e.versions = slices.Delete(e.versions, 0, old)
}

// versionAt returns the version of e at true time at.
func (e *entry) versionAt(at time.Duration) version {
	for _, v := range slices.Backward(e.versions) {
		if v.at <= at {
			return v
		}
	}
	return version{}
}

// read is a Get: linearizable, or with fault.StaleRead as of some moment of the
// fault's last Amount nanoseconds.
func (s *server) read(e *entry) (lock.Record, error) {
	if len(s.stale) == 0 {
		return e.read()
	}
	w := s.w
	age := time.Duration(w.choose(w.stale, uint64(slices.Max(s.stale))+1))
	v := e.versionAt(w.now - age)
	if v.record.Revision != e.record.Revision {
		w.counters.StaleReads++
	}
	return v.read()
}

// rollBack undoes all writes since the given time ago, as a failover to a lagging replica
// does. The counter goes back too, as in a real store: revisions are reused for other
// versions.
func (s *server) rollBack(ago time.Duration) {
	at := s.w.now - ago
	s.counter = 0
	for _, e := range s.entries {
		s.counter = max(s.counter, e.versionAt(at).counter)
	}
	for _, e := range s.entries {
		v := e.versionAt(at)
		for _, x := range e.versions {
			if x.at > at && x.exists {
				e.undone = append(e.undone, x.record.Revision)
			}
		}
		e.versions = slices.DeleteFunc(e.versions, func(x version) bool { return x.at > at })
		if v.exists == e.exists && v.record.Revision == e.record.Revision {
			continue
		}
		s.w.counters.LostWrites++
		e.state = v.state
		s.changed(e)
		if e.exists {
			s.restoreExpiry(e)
		}
	}
	s.w.mix(s.counter)
}

// noteMatch is called when a conditional write matches the current revision of e.
func (s *server) noteMatch(e *entry) {
	if slices.Contains(e.undone, e.record.Revision) {
		s.w.ambiguousWrites = append(s.w.ambiguousWrites, s.w.now)
	}
}

// AmbiguousWrites returns the true times at which a conditional write matched a revision that the
// store had, because of fault.LostWrite, given to two versions of the key. The writer may have
// meant the lost version, and so have overwritten an acknowledged write that it never saw.
func (w *World) AmbiguousWrites() []time.Duration { return slices.Clone(w.ambiguousWrites) }

// restoreExpiry reschedules the expiry of a key that was rolled back.
func (s *server) restoreExpiry(e *entry) {
	s.setExpiry(e)
	if e.expiry != nil {
		s.w.queue.move(e.expiry, max(s.w.now, s.due(e)))
	}
}

// Tamper is a change of a record made by something other than a client of the lock.
type Tamper struct {
	At  time.Duration // true time
	Key string
}

// OnTamper registers an observer that is called for each such change as it happens.
func (w *World) OnTamper(f func(Tamper)) { w.onTamper = f }

// foreignValue returns a value that no lock mistakes for its own record.
func foreignValue() []byte { return []byte(`{"kept by":"another program"}`) }

// tampered counts and reports a change of e.
func (s *server) tampered(e *entry) {
	w := s.w
	w.counters.Tampered++
	w.mix(e.hash + s.counter)
	w.tracef("tampered with %s", e.key)
	if w.onTamper != nil {
		w.onTamper(Tamper{At: w.now, Key: e.key})
	}
}

// victim chooses an existing key, or returns nil if there is none.
func (s *server) victim() *entry {
	var existing []*entry
	for _, e := range s.entries {
		if e.exists {
			existing = append(existing, e)
		}
	}
	if len(existing) == 0 {
		return nil
	}
	return existing[s.w.choose(s.w.tampering, uint64(len(existing)))]
}

// edit changes one record as an operator might. It does nothing if there is none.
func (s *server) edit(f fault.Fault) {
	e := s.victim()
	if e == nil {
		return
	}
	if f.Effect == fault.RemoveRecord {
		s.remove(e)
		s.tampered(e)
		return
	}
	if v := e.versionAt(s.w.now - time.Duration(f.Amount)); v.exists && v.record.Revision != e.record.Revision {
		s.write(e, v.record.Value)
		s.tampered(e)
	}
}

// foreign replaces a lock's record by a foreign one (sign +1), and restores it (-1)
// unless the key has been written since.
func (s *server) foreign(p *activeFault, sign int) {
	if sign > 0 {
		p.key = s.victim()
		if p.key == nil {
			return
		}
		before := p.key.record.Value
		s.write(p.key, foreignValue())
		p.original = lock.Record{Value: before, Revision: p.key.record.Revision}
		s.tampered(p.key)
		return
	}
	if e := p.key; e != nil && e.record.Revision == p.original.Revision {
		s.write(e, p.original.Value)
		s.tampered(e)
	}
	p.key = nil
}
