package sim_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
)

// allFaults returns a plan with faults of each effect that TestHashIsStable has recorded. A new effect is not among them.
func allFaults(seed uint64) fault.Plan {
	effects, _ := sim.ParseEffects(`clock-offset, clock-rate, clock-jump, clock-stop, clock-back, latency, jitter, partition,
		partition-requests, partition-replies, hold, disconnect, delay-request, delay-reply, lose-request, lose-reply,
		reset-request, reset-reply, duplicate-request, error-reply, refuse, pause, suspend, crash, store-down, store-restart,
		store-failover, stale-read, lost-write, foreign-record, remove-record, restore-record`)
	return fault.Generate(sim.NewRandom(seed), fault.GenerateConfig{
		Effects: effects, EveryEffect: true, Clients: 3, Until: 1300 * time.Millisecond, TTL: 100 * time.Millisecond, MaxClockDriftPPM: 900_000,
	})
}

// storm runs three clients under every kind of fault, doing everything a client
// can do, for two virtual seconds.
func storm(t *testing.T, c *sim.Random, seed uint64) *sim.World {
	t.Helper()
	w := newWorld(t, sim.Config{Chooser: c, Clients: 3, Plan: allFaults(seed),
		Latency: sim.LatencyConfig{Min: 200 * time.Microsecond, Max: 2 * time.Millisecond, Departure: time.Millisecond},
		Store: sim.StoreConfig{Watch: true, BucketTTL: 150 * time.Millisecond, RevisionsPerKey: seed%2 == 0,
			Retry: 10 * time.Millisecond * time.Duration(seed%3), WatchLag: 20 * time.Millisecond * time.Duration(seed%4)},
		PreemptEvery: int(seed % 5 * 4)})
	for i := range 3 {
		n := w.Node(i)
		n.OnStart(func() {
			n.Go(func() {
				for {
					withTimeout(n, 60*time.Millisecond, func(ctx context.Context) { _, _ = n.Store().Wait(ctx, "k", "") })
					_ = n.Runtime().Sleep(context.Background(), 10*time.Millisecond)
				}
			})
			for {
				withTimeout(n, 30*time.Millisecond, func(ctx context.Context) { stormStep(ctx, w, n) })
				_ = n.Runtime().Sleep(context.Background(), time.Duration(n.Runtime().Uint64()%1e7))
			}
		})
	}
	w.At(1500*time.Millisecond, w.Heal)
	if err := w.Run(2 * time.Second); err != nil {
		t.Fatalf("seed %d: %v", seed, err)
	}
	return w
}

func stormStep(ctx context.Context, w *sim.World, n *sim.Node) {
	s := n.Store()
	_ = n.Runtime().Now()
	switch w.Choose("workload", 5) {
	case 0:
		_, _ = s.Put(ctx, "k", []byte("put"))
	case 1:
		_ = s.Remove(ctx, "k")
	case 2:
		_ = n.RoundTrip(ctx, func() {})
	default:
		r, err := s.Get(ctx, "k")
		if err == nil || errors.Is(err, lock.ErrNotFound) {
			_, _ = s.CompareAndSwap(ctx, "k", r.Revision, []byte("cas"))
		}
	}
}

// withTimeout is what a lock does around its requests.
func withTimeout(n *sim.Node, d time.Duration, f func(context.Context)) {
	if n.Index() == 0 { // use the runtime's own timeouts
		ctx, cancel := n.Runtime().(timeoutRuntime).WithTimeoutCause(context.Background(), d, context.DeadlineExceeded)
		f(ctx)
		cancel()
		return
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	join := n.Go(func() {
		if n.Runtime().Sleep(ctx, d) == nil {
			cancel(context.DeadlineExceeded)
		}
	})
	f(ctx)
	cancel(nil)
	join()
}

func TestHashIsDeterministic(t *testing.T) {
	hashes := make(map[uint64]uint64)
	seeds := slow.Size[uint64](100, 1000)
	for seed := range seeds {
		a := storm(t, sim.NewRandom(seed), seed)
		a.Close()
		b := storm(t, sim.NewRandom(seed), seed)
		b.Close()
		if a.Hash() != b.Hash() || a.Counters() != b.Counters() {
			t.Fatalf("seed %d: hashes %x and %x\n%+v\n%+v", seed, a.Hash(), b.Hash(), a.Counters(), b.Counters())
		}
		if other, ok := hashes[a.Hash()]; ok {
			t.Errorf("seeds %d and %d have the same hash", seed, other)
		}
		hashes[a.Hash()] = seed
	}
}

// If this hash changes, no recorded seed replays any more.
func TestHashIsStable(t *testing.T) {
	const want = 0x597213c5735b42fd
	if got := storm(t, sim.NewRandom(1), 1).Hash(); got != want {
		t.Errorf("seed 1 has hash %#x, want %#x", got, uint64(want))
	}
}

// Together, the seeds increment every counter.
func TestStormReachesEveryCounter(t *testing.T) {
	var all sim.Counters
	for seed := range uint64(100) {
		w := storm(t, sim.NewRandom(seed), seed)
		add(&all, w.Counters())
		w.Close()
	}
	t.Logf("%+v", all)
	for _, name := range zeros(all) {
		t.Errorf("%s never happened", name)
	}
}

// Splitting a run into many calls of Run does not change it.
func TestRunInSteps(t *testing.T) {
	hash := func(step time.Duration) uint64 {
		w := newWorld(t, sim.Config{Chooser: sim.NewRandom(3), Clients: 3, Plan: allFaults(3)})
		for i := range 3 {
			n := w.Node(i)
			n.OnStart(func() {
				for {
					withTimeout(n, 30*time.Millisecond, func(ctx context.Context) { stormStep(ctx, w, n) })
				}
			})
		}
		for at := step; at <= time.Second; at += step {
			run(t, w, at)
		}
		return w.Hash()
	}
	if a, b := hash(time.Second), hash(time.Millisecond); a != b {
		t.Errorf("hash %x in one piece, %x in a thousand", a, b)
	}
}
