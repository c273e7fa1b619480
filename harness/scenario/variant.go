package scenario

import (
	"errors"
	"fmt"

	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
)

// Variant is the kind of simulated store and of scheduling in a run. All variants keep the
// contracts of lock.Store and lock.Watcher, so a lock must work with each of them.
type Variant struct {
	// Watch: the store can watch a key.
	Watch bool `json:"watch"`
	// ConflictReturnsCurrent: a conflict returns the current record.
	ConflictReturnsCurrent bool `json:"conflict_returns_current"`
	// RevisionsPerKey: each key has its own revisions, so the same one can occur under many keys.
	RevisionsPerKey bool `json:"revisions_per_key"`
	// Retry is the time after which the SDK resends a request that lost a message, so that a write
	// can conflict with itself. 0: the SDK does not retry.
	Retry Duration `json:"sdk_retry"`
	// WatchLag is the greatest delay of a watch, and the greatest age of its answer. 0: it answers at
	// once with the current record.
	WatchLag Duration `json:"watch_lag"`
	// PreemptEvery n: a task is interrupted at about one in n readings of the clock. 0: never.
	PreemptEvery int `json:"preempt_every"`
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
	return v
}

// WithVariant returns s with a World. If it has none, that is drawn from the seed.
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
		return errors.New("world: only that of the simulated store can be chosen, not that of backend " + s.Backend)
	case v.Retry < 0 || v.Retry > s.TTL:
		return fmt.Errorf("world: sdk_retry %s must be between 0 and the ttl %s", v.Retry, s.TTL)
	case v.WatchLag < 0 || v.WatchLag > s.TTL:
		return fmt.Errorf("world: watch_lag %s must be between 0 and the ttl %s", v.WatchLag, s.TTL)
	case v.WatchLag > 0 && !v.Watch:
		return fmt.Errorf("world: watch_lag %s needs watch", v.WatchLag)
	case v.PreemptEvery < 0 || v.PreemptEvery > 1_000_000:
		return fmt.Errorf("world: preempt_every %d must be between 0 and 1000000", v.PreemptEvery)
	}
	return nil
}

func (s Scenario) validatePreemption(subject subjects.Subject) error {
	if v := s.World; v != nil && v.PreemptEvery > 0 && !subject.Preemptible {
		return fmt.Errorf("world: preempt_every %d: %s may hold a mutex while it reads the clock, and would block forever",
			v.PreemptEvery, s.Subject)
	}
	return nil
}
