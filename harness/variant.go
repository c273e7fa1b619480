package harness

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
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

// withVariant returns s with a World. If it has none, that is drawn from the seed.
func (s Scenario) withVariant(subject subjects.Subject) Scenario {
	if s.World == nil && s.Backend == BackendSim {
		s.World = s.drawVariant(subject)
	}
	return s
}

// simplerWorld removes one property of the world of s after another, and keeps each change that
// try accepts.
func simplerWorld(s Scenario, try func(Scenario) bool) {
	if s.World == nil {
		return
	}
	for _, simplify := range []func(*Variant){
		func(v *Variant) { v.PreemptEvery = 0 },
		func(v *Variant) { v.WatchLag = 0 },
		func(v *Variant) { v.Retry = 0 },
		func(v *Variant) { v.RevisionsPerKey = false },
		func(v *Variant) { v.ConflictReturnsCurrent = false },
		func(v *Variant) { v.Watch, v.WatchLag = false, 0 },
	} {
		plainer := *s.World
		simplify(&plainer)
		simpler := s
		simpler.World = &plainer
		if plainer != *s.World && try(simpler) {
			s = simpler
		}
	}
}

func (s Scenario) checkVariant() error {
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

func (s Scenario) checkInterruptions(subject subjects.Subject) error {
	if v := s.World; v != nil && v.PreemptEvery > 0 && !subject.Preemptible {
		return fmt.Errorf("world: preempt_every %d: %s may hold a mutex while it reads the clock, and would block forever",
			v.PreemptEvery, s.Subject)
	}
	return nil
}

// config returns the part of the simulator's configuration that depends on the variant.
func (v *Variant) config() sim.Config {
	if v == nil { // a real server runs in the simulator
		return sim.Config{}
	}
	return sim.Config{
		PreemptEvery: v.PreemptEvery,
		Store: sim.StoreConfig{
			Watch: v.Watch, ConflictReturnsCurrent: v.ConflictReturnsCurrent, RevisionsPerKey: v.RevisionsPerKey,
			Retry: v.Retry.D(), WatchLag: v.WatchLag.D(),
		},
	}
}

// allow adds to the parameters when targeted faults struck, and extends limits by the delays that the
// variant causes.
func (v *Variant) allow(p *history.Params, w *sim.World) {
	if v != nil && p.Promises.HandOff > 0 {
		p.Promises.HandOff += 2 * v.WatchLag.D() // a late answer with an old record
	}
	if v != nil && v.PreemptEvery > 0 {
		p.NoticeSlack += 4 * sim.MaxPreempt
	}
	for _, x := range w.Firings() {
		if x.Fault.Kind == fault.TargetedPause {
			p.Faulty = append(p.Faulty, history.Interval{Client: x.Fault.Target, From: x.At, To: x.Until})
		}
	}
}

// tampered records that a record was changed from outside.
func (r *run) tampered(x sim.Tamper) {
	if name := r.lockUnder(x.Key); name != "" {
		r.rec.addAt(x.At, history.Event{Op: history.OpTamper, Phase: history.Info, Lock: name})
	}
}

// lockUnder returns the lock whose record has the given key: its name, perhaps with a prefix added
// by the subject.
func (r *run) lockUnder(key string) string {
	i := slices.IndexFunc(r.locks, func(name string) bool { return key == name })
	if i < 0 {
		i = slices.IndexFunc(r.locks, func(name string) bool { return strings.HasSuffix(key, name) })
	}
	if i < 0 {
		return ""
	}
	return r.locks[i]
}
