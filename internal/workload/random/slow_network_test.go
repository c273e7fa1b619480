package random_test

import (
	"context"
	"math"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/locktest/subject"
)

// jammed is a lock whose acquires wait for ever, unless they begin before the time "from".
type jammed struct {
	subject.Locker
	env  subject.Env
	from time.Duration
}

func (l jammed) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	if l.env.Runtime.Now() < l.from {
		return l.Locker.Acquire(ctx, name, o)
	}
	return nil, l.env.Runtime.Sleep(ctx, time.Hour)
}

// A slow network lengthens the time that the lock may take after the faults. The run must grow by as much, or a stuck
// lock would be undecided.
func TestStuckLockIsConvictedOnSlowNetwork(t *testing.T) {
	seed := fixture.FirstSeed(t)
	for _, distance := range []time.Duration{0, time.Second, 4 * time.Second} {
		s := fixture.Short(t, reference.Fair().Name, "none")
		s.Workload = scenario.Workload{HoldMax: s.TTL, ThinkMax: s.TTL / 10, EffectEvery: s.TTL}
		s = fixture.Draw(t, s, seed)
		s.World = &scenario.Variant{}
		for range s.Clients {
			s.World.Clients = append(s.World.Clients, scenario.Client{Distance: scenario.Duration(distance)})
		}
		// The fault ends last, so that the checker cannot count from an earlier time.
		s.Plan = fault.Plan{{Effect: fault.StoreDown, Target: fault.Store, Duration: s.HealAt()}}
		stuck := reference.Fair()
		open := stuck.New
		stuck.New = func(env subject.Env) (subject.Locker, error) {
			l, err := open(env)
			return jammed{l, env, math.MinInt64}, err
		}
		r, err := random.Runner{}.Run(t.Context(), stuck, s)
		if err != nil {
			t.Fatal(err)
		}
		if p, _ := r.Verdict.Property(verdict.Progress); p.Verdict != verdict.Violation {
			t.Errorf("at a distance of %s, progress is %s: %s", distance, p.Verdict, p.Detail)
		}
		if distance == 0 && r.Params.End != s.Length() {
			t.Errorf("on a fast network the run took %s, want %s", r.Params.End, s.Length())
		}
	}
}

// The acquires that are under way when the faults end are granted later. That must not hide that no new one is.
func TestEarlierAcquiresDoNotHideStuckLock(t *testing.T) {
	first := fixture.FirstSeed(t)
	for seed := first; seed < first+5; seed++ {
		s := fixture.Short(t, reference.Fair().Name, "none")
		s.Workload = scenario.Workload{HoldMax: s.TTL, ThinkMax: s.TTL / 10, EffectEvery: s.TTL}
		s = fixture.Draw(t, s, seed)
		s.World = &scenario.Variant{}
		for range s.Clients {
			s.World.Clients = append(s.World.Clients, scenario.Client{Distance: scenario.Duration(time.Second)})
		}
		stuck := reference.Fair()
		open := stuck.New
		healed := map[int]time.Duration{} // by each client's own clock
		stuck.New = func(env subject.Env) (subject.Locker, error) {
			if _, known := healed[env.Client]; !known {
				healed[env.Client] = env.Runtime.Now() + s.HealAt()
			}
			l, err := open(env)
			return jammed{l, env, healed[env.Client]}, err
		}
		r, err := random.Runner{}.Run(t.Context(), stuck, s)
		if err != nil {
			t.Fatal(err)
		}
		if p, _ := r.Verdict.Property(verdict.Progress); p.Verdict != verdict.Violation {
			t.Errorf("with seed %d, progress is %s: %s", seed, p.Verdict, p.Detail)
		}
	}
}
