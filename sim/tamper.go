package sim

import (
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
)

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
	if w.trace != nil {
		w.tracef("tampered with %s", e.key)
	}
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
	if f.Kind == fault.RemoveRecord {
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
func (s *server) foreign(p *activeFault, sign int64) {
	if sign > 0 {
		if p.key = s.victim(); p.key == nil {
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
