package scenario

import (
	"errors"
	"fmt"

	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
)

// Variant selects the behavior of the simulated store and scheduler. Every variant satisfies the
// contracts of lock.Store and lock.Watcher, so a lock must work with all of them.
type Variant struct {
	// Watch enables watches.
	Watch bool `json:"watch"`
	// ConflictReturnsCurrent makes a conflict return the current record.
	ConflictReturnsCurrent bool `json:"conflict_returns_current"`
	// RevisionsPerKey counts revisions per key, so the same revision can occur under many keys.
	RevisionsPerKey bool `json:"revisions_per_key"`
	// Retry is the time after which the SDK resends a request that got no response, so that a write
	// can conflict with itself. Zero disables retries.
	Retry Duration `json:"sdk_retry"`
	// WatchLag bounds both the delay of a watch and the age of the record it returns. If zero, a watch
	// returns the current record at once.
	WatchLag Duration `json:"watch_lag"`
	// PreemptEvery, if not zero, preempts a task at about one in that many clock reads.
	PreemptEvery int `json:"preempt_every"`
	// Clients describes the first clients. The others are near the store and have no profile.
	Clients []Client `json:"clients,omitempty"`
	// Handshake is the number of round trips that opening a connection takes.
	Handshake int `json:"handshake,omitempty"`
	// ServiceTime is how long the store works on each request, while the others wait.
	ServiceTime Duration `json:"service_time,omitzero"`
}

// drawVariant draws the variant for the scenario's seed. Each choice has its own stream.
func (s Scenario) drawVariant(subject subjects.Subject) *Variant {
	r := sim.NewRandom(s.Seed)
	v := &Variant{
		Watch:                  r.Choose("world/watch", 3) != 0,
		ConflictReturnsCurrent: r.Choose("world/current", 2) == 0,
		RevisionsPerKey:        r.Choose("world/revisions", 2) == 0,
	}
	if r.Choose("world/retry", 4) == 0 {
		v.Retry = s.RequestTimeout / Duration(2+r.Choose("world/retry", 4))
	}
	if v.Watch && r.Choose("world/lag", 4) == 0 {
		v.WatchLag = 1 + Duration(r.Choose("world/lag", uint64(s.TTL/4)))
	}
	if subject.Preemptible && r.Choose("world/preempt", 3) == 0 {
		v.PreemptEvery = 20 + int(r.Choose("world/preempt", 200))
	}
	switch p := s.Promises(subject); s.population(p) {
	case crowd:
		v.Clients = s.drawCrowd(p, subject.SharedMode)
	case fleet:
		v.Clients, v.ServiceTime = s.drawFleet(p)
	default:
		v.Clients, v.Handshake = s.drawClients(p)
	}
	return v
}

// WithVariant returns s with World drawn from the seed, if it is nil and the store is simulated.
func (s Scenario) WithVariant(subject subjects.Subject) Scenario {
	if s.World == nil && s.Backend == BackendSim {
		s.World = s.drawVariant(subject)
	}
	return s
}

func (s Scenario) validateVariant() error {
	v := s.World
	switch {
	case v == nil:
		return nil
	case s.Backend != BackendSim:
		return errors.New("world: only the simulated store has variants, not backend " + s.Backend)
	case v.Retry < 0 || v.Retry > s.TTL:
		return fmt.Errorf("world: sdk_retry %s must be between 0 and the ttl %s", v.Retry, s.TTL)
	case v.WatchLag < 0 || v.WatchLag > s.TTL:
		return fmt.Errorf("world: watch_lag %s must be between 0 and the ttl %s", v.WatchLag, s.TTL)
	case v.WatchLag > 0 && !v.Watch:
		return fmt.Errorf("world: watch_lag %s needs watch", v.WatchLag)
	case v.ServiceTime < 0 || v.ServiceTime > s.TTL:
		return fmt.Errorf("world: service_time %s must be between 0 and the ttl %s", v.ServiceTime, s.TTL)
	case v.PreemptEvery < 0 || v.PreemptEvery > 1_000_000:
		return fmt.Errorf("world: preempt_every %d must be between 0 and 1000000", v.PreemptEvery)
	case v.Handshake < 0 || v.Handshake > maxHandshake:
		return fmt.Errorf("world: handshake %d must be between 0 and %d", v.Handshake, maxHandshake)
	}
	return s.validateClients()
}

func (s Scenario) validatePreemption(subject subjects.Subject) error {
	if v := s.World; v != nil && v.PreemptEvery > 0 && !subject.Preemptible {
		return fmt.Errorf("world: preempt_every %d: %s may hold a mutex while it reads the clock, and would block forever",
			v.PreemptEvery, s.Subject)
	}
	return nil
}
