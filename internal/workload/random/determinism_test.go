package random_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/subjects/registry"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
	"github.com/lockproof/lockproof/sim"
)

// compareTwoRuns runs a scenario twice and returns how the runs differ, or "".
func compareTwoRuns(t testing.TB, s scenario.Scenario) string {
	a, b := recordOnly(t, s), recordOnly(t, s)
	switch {
	case a.TraceHash != b.TraceHash:
		return fmt.Sprintf("trace hashes %016x and %016x", a.TraceHash, b.TraceHash)
	case !reflect.DeepEqual(a.History, b.History):
		return "same trace hash, different histories"
	case a.TraceHash == 0:
		return "no trace hash"
	}
	return ""
}

// recordOnly simulates s without explaining a violation.
func recordOnly(t testing.TB, s scenario.Scenario) *executor.Result {
	t.Helper()
	subject, err := registry.Find(s.Subject)
	if err != nil {
		t.Fatal(err)
	}
	r, err := random.Runner{}.Run(t.Context(), subject, s)
	if err != nil {
		t.Fatalf("seed %d: %v", s.Seed, err)
	}
	return r
}

func TestDeterminismOfVariedScenarios(t *testing.T) {
	first := fixture.FirstSeed(t)
	n := fixture.Count(slow.Size(100, 300), 300)
	t.Logf("%d scenarios, each run twice (%s=1 for more)", n, fixture.LongVariable)
	for seed := first; seed < first+uint64(n); seed++ {
		s := fixture.Varied(t, seed)
		if differs := compareTwoRuns(t, s); differs != "" {
			b, _ := s.Encode()
			t.Fatalf("seed %d: %s\n%s\n%s", seed, differs, fixture.ReplayHint(s), b)
		}
	}
}

// checkSameResult runs s twice, and checks that the results are equal and the history is valid.
func checkSameResult(t *testing.T, s scenario.Scenario) {
	t.Helper()
	a, b := simulated(t, s), simulated(t, s)
	for _, r := range []*executor.Result{a, b} {
		r.Counters.Wall, r.Counters.CPUTime = 0, 0
	}
	if !reflect.DeepEqual(a, b) { // much faster than cmp.Diff
		t.Fatalf("two runs differ:\n%s\n%s", cmp.Diff(a, b), fixture.ReplayHint(s))
	}
	if err := linearizability.Validate(a.Params, a.History); err != nil {
		t.Fatalf("%v\n%s", err, fixture.ReplayHint(s))
	}
}

func TestDeterminismOfResults(t *testing.T) {
	first := fixture.FirstSeed(t)
	for seed := first; seed < first+uint64(fixture.Count(50, 10)); seed++ {
		checkSameResult(t, fixture.Varied(t, seed))
	}
}

// TestDeterminismOfFullRuns covers runs of the default length: the reference lock under
// each group of faults and each breach of the store's contract, and every broken lock.
func TestDeterminismOfFullRuns(t *testing.T) {
	slow.Simulation(t)
	type campaign struct {
		subject, faults string
		seeds           uint64
		clients, locks  int // 0 for the default
	}
	campaigns := []campaign{
		{"reference", "all", 8, 0, 0},
		{"reference", "all", 2, 12, 0},
		{"reference", "all", 2, 6, 4},
		{"reference/fair", "all", 4, 0, 3},
		{"reference/fair", "stale-read", 1, 0, 0},
		{"rwlock", "all", 2, 0, 3},
		{"reference/election", "all", 1, 0, 0},
	}
	for _, faults := range []string{
		"none", "clock", "network", "process", "store",
		"stale-read", "lost-write", "foreign-record", "remove-record", "restore-record", "refuse",
	} {
		campaigns = append(campaigns, campaign{"reference", faults, 2, 0, 0})
	}
	for _, subject := range registry.All() {
		if subject.Breaks != "" {
			campaigns = append(campaigns, campaign{subject.Name, "all", 2, 0, 0})
		}
	}
	for _, c := range campaigns {
		t.Run(c.subject+"/"+c.faults, func(t *testing.T) {
			s := fixture.Default(t, c.subject, c.faults)
			s.Clients, s.Locks = c.clients, c.locks
			for seed := uint64(1); seed <= c.seeds; seed++ {
				checkSameResult(t, fixture.Draw(t, s.WithDefaults(), seed))
			}
		})
	}
}

func TestSeedsDiffer(t *testing.T) {
	hashes := map[uint64]uint64{}
	for seed := range slow.Size[uint64](5, 50) {
		h := recordOnly(t, fixture.Draw(t, fixture.Short(t, reference.Name, "all"), seed)).TraceHash
		if other, ok := hashes[h]; ok {
			t.Errorf("seeds %d and %d have the same trace hash", seed, other)
		}
		hashes[h] = seed
	}
}

// TestPinnedTraceHashes checks that a seed gives the same run on every platform and after
// every refactoring. Only a change to the simulator, the fault generator or the workload
// changes these hashes. Such a change also invalidates users' recorded seeds, so if it is
// intended, update the hashes and say so in the changelog.
func TestPinnedTraceHashes(t *testing.T) {
	subject := subjects.Subject{Name: "frozen", Preemptible: true, New: func(env subject.Env) (subject.Locker, error) {
		return frozenLock{env}, nil
	}}
	for _, c := range []struct {
		faults string
		seed   uint64
		hash   uint64
		events int
	}{
		{"none", 1, 0x7c772871e72aa024, 1673},
		{"clock", 2, 0xbe413552af1298f5, 1921},
		{"network", 3, 0x66e62e1fde58fe33, 1347},
		{"process", 4, 0xc4a8f661f1dca1da, 1366},
		{"store", 5, 0x8727f8735bf19bec, 1099},
		{"clock,network,process,store,delay-request,lose-request,lose-reply", 6, 0x20ea5d704715c3c3, 1299},
	} {
		kinds, err := sim.ParseEffects(c.faults)
		if err != nil {
			t.Fatal(err)
		}
		// All lease settings are explicit, because their defaults come from package lock.
		const second = scenario.Duration(time.Second)
		s, err := scenario.Scenario{
			Subject: subject.Name, Kinds: kinds, Locks: 2,
			TTL: 6 * second, RenewEvery: 2 * second, PollEvery: second, RequestTimeout: second, MaxClockDriftPPM: 10_000,
		}.WithDefaults().Draw(subject, c.seed, 0)
		if err != nil {
			t.Fatal(err)
		}
		r, err := random.Runner{}.Run(t.Context(), subject, s)
		if err != nil {
			t.Fatal(err)
		}
		if r.TraceHash != c.hash || len(r.History) != c.events {
			t.Errorf("faults %s, seed %d: trace hash %#x and %d events, want %#x and %d", c.faults, c.seed, r.TraceHash, len(r.History), c.hash, c.events)
		}
	}
}

// frozenLock is a toy lock whose record is a wall-clock expiry time. It does not need to be
// correct. Do not change it: the pinned hashes depend on every request that it makes.
type frozenLock struct{ env subject.Env }

func (l frozenLock) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	for {
		lease, err := l.try(ctx, name)
		if err == nil || o.Try || l.env.Runtime.Sleep(ctx, l.env.Settings.PollEvery) != nil {
			return lease, err
		}
	}
}

func (l frozenLock) try(ctx context.Context, name string) (subject.Lease, error) {
	ctx, stop := l.withTimeout(ctx)
	defer stop()
	record, err := l.env.Store.Get(ctx, name)
	if err != nil && !errors.Is(err, lock.ErrNotFound) {
		return nil, err
	}
	now, ttl := l.env.Wall(), l.env.Settings.TTL
	if expiry, _ := strconv.ParseInt(string(record.Value), 10, 64); int64(now) < expiry {
		return nil, &lock.HeldError{Name: name}
	}
	until := l.env.Runtime.Now() + ttl
	revision, err := l.env.Store.CompareAndSwap(ctx, name, record.Revision, strconv.AppendInt(nil, int64(now+ttl), 10))
	if err != nil {
		return nil, err
	}
	lost, release := context.WithCancelCause(context.Background())
	return &frozenLease{l, name, revision, until, lost, release}, nil
}

func (l frozenLock) withTimeout(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	join := l.env.Runtime.Go(func() {
		_ = l.env.Runtime.Sleep(ctx, l.env.Settings.RequestTimeout)
		cancel()
	})
	return ctx, func() {
		cancel()
		join()
	}
}

type frozenLease struct {
	lock     frozenLock
	name     string
	revision lock.Revision
	until    time.Duration
	lost     context.Context
	release  context.CancelCauseFunc
}

func (l *frozenLease) Token() uint64                     { return 0 }
func (l *frozenLease) ValidUntil() (time.Duration, bool) { return l.until, true }
func (l *frozenLease) Lost() context.Context             { return l.lost }

func (l *frozenLease) Release(ctx context.Context) error {
	l.release(lock.ErrReleased)
	ctx, stop := l.lock.withTimeout(ctx)
	defer stop()
	return l.lock.env.Store.Delete(ctx, l.name, l.revision)
}

// Explain discards a run whose hash differs, so the story would lack its requests.
func TestLoggingRequestsKeepsTraceHash(t *testing.T) {
	for i := range uint64(fixture.Count(8, 20)) {
		s := fixture.Varied(t, fixture.FirstSeed(t)+i)
		hash := func(log bool) uint64 {
			r, err := random.Runner{LogRequests: log}.Run(t.Context(), fixture.Subject(t, s), s)
			if err != nil {
				t.Fatal(err)
			}
			return r.TraceHash
		}
		if plain, logged := hash(false), hash(true); plain != logged {
			t.Errorf("trace hash %016x, with requests %016x; %s", plain, logged, fixture.ReplayHint(s))
		}
	}
}
