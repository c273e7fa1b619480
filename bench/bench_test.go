package bench_test

import (
	"bytes"
	"context"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/subjects/registry"
	"github.com/lockproof/lockproof/testbed"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// candidate opens a lock on a backend for one test.
func candidate(t *testing.T, backend, name string, s subjects.Settings) bench.Candidate {
	t.Helper()
	c, closeAll, err := bench.OpenCandidate(t.Context(), backend, name, s)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := closeAll(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// cell validates r and returns the named cell.
func cell(t *testing.T, r *result.Result, name string) result.Cell {
	t.Helper()
	if err := r.Validate(); err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, c := range r.Cells {
		if c.Name == name {
			return c
		}
		names = append(names, c.Name)
	}
	t.Fatalf("there is no cell %s in %v", name, names)
	return result.Cell{}
}

func metric(t *testing.T, c result.Cell, name string) result.Metric {
	t.Helper()
	m, ok := c.Metric(name)
	if !ok {
		t.Fatalf("cell %s has no metric %q: %v", c.Name, name, c.Metrics)
	}
	return m
}

func NewDistribution(t *testing.T, c result.Cell, name string) result.Distribution {
	t.Helper()
	d, ok := c.Distribution(name)
	if !ok {
		t.Fatalf("cell %s has no distribution %q", c.Name, name)
	}
	return d
}

func TestAcquireResultRoundTrip(t *testing.T) {
	r, err := bench.MeasureAcquire(t.Context(), bench.AcquireConfig{
		Candidate: candidate(t, "memory", "reference", subjects.Settings{}), Rounds: 6, Samples: 5, Clients: []int{2}, Duration: 50 * time.Millisecond,
	})
	if err != nil {
		t.Fatal(err)
	}
	if r.Machine.Cores < 1 || r.Machine.Go == "" || r.Date.IsZero() || r.Incomplete {
		t.Errorf("%+v", r)
	}
	var file, again bytes.Buffer
	if err := r.Write(&file); err != nil {
		t.Fatal(err)
	}
	read, err := result.Read(file.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	if err := read.Write(&again); err != nil || !bytes.Equal(file.Bytes(), again.Bytes()) {
		t.Errorf("the result changed in a round trip (%v)", err)
	}
}

// slowBackend is a memory store that delays the compare-and-swaps of some clients.
type slowBackend struct {
	backend.Instance
	slow func(client int) time.Duration
}

func (s slowBackend) Connect(ctx context.Context, client int, via string) (*backend.Connection, error) {
	c, err := s.Instance.Connect(ctx, client, via)
	if err == nil {
		c.Store = slowStore{c.Store.(watchable), func() time.Duration { return s.slow(client) }}
	}
	return c, err
}

type watchable interface {
	subjects.RawStore
	lock.Watcher
	lock.Capable
}

type slowStore struct {
	watchable
	delay func() time.Duration
}

func (s slowStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if d := s.delay(); d > 0 {
		time.Sleep(d)
	}
	return s.watchable.CompareAndSwap(ctx, key, old, value)
}

// slowCandidate opens the reference lock on a slow memory store.
func slowCandidate(t *testing.T, s subjects.Settings, delay func(client int) time.Duration) bench.Candidate {
	t.Helper()
	kind, err := testbed.Find("memory")
	if err != nil {
		t.Fatal(err)
	}
	opened, err := kind.Open(t.Context(), backend.Options{Namespace: "slow"})
	if err != nil {
		t.Fatal(err)
	}
	subject, err := registry.Find(reference.Name)
	if err != nil {
		t.Fatal(err)
	}
	return bench.NewCandidate("memory", slowBackend{opened, delay}, subject, s)
}

// pollingBackend is a memory store that cannot watch.
type pollingBackend struct{ backend.Instance }

func (b pollingBackend) Connect(ctx context.Context, client int, via string) (*backend.Connection, error) {
	c, err := b.Instance.Connect(ctx, client, via)
	if err == nil {
		c.Store = pollingStore{c.Store.(subjects.RawStore)}
	}
	return c, err
}

type pollingStore struct{ subjects.RawStore }

func (pollingStore) Capabilities() lock.Capabilities { return lock.Capabilities{} }

// pollingCandidate opens the reference lock on a store that cannot watch.
func pollingCandidate(t *testing.T, s subjects.Settings) bench.Candidate {
	t.Helper()
	kind, err := testbed.Find("memory")
	if err != nil {
		t.Fatal(err)
	}
	opened, err := kind.Open(t.Context(), backend.Options{Namespace: "polling"})
	if err != nil {
		t.Fatal(err)
	}
	subject, err := registry.Find("lockgate-2020") // it has no queue
	if err != nil {
		t.Fatal(err)
	}
	return bench.NewCandidate("memory", pollingBackend{opened}, subject, s)
}
