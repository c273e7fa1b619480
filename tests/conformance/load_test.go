//go:build sdk

package conformance_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/servers/sdk"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// TestLoadOnServers repeats two of the simulated crowds in lock/cost_test.go, because a real server
// may slow down under load in ways that the simulator does not model. With -v, it prints its figures.
// Nothing here is parallel, so that one server's load does not show in the figures of another.
func TestLoadOnServers(t *testing.T) {
	slow.Test(t)
	for _, k := range sdk.Stores() {
		if !slices.Contains([]string{"nats", "dynamodb", "redis", "etcd"}, k.Name) {
			continue
		}
		t.Run(k.Name, func(t *testing.T) {
			opened := openForLoad(t, k)
			t.Run("readers", func(t *testing.T) { t.Log(startCrowd(t, opened, lock.Shared, false).finish(time.Minute)) })
			t.Run("backlog", func(t *testing.T) { testBacklog(t, opened) })
		})
	}
}

// BenchmarkCrowd measures how many grants a second one lock can give in each mode, while a crowd waits.
// One crowd is enough for that, so run it with -benchtime 1x.
func BenchmarkCrowd(b *testing.B) {
	for _, k := range sdk.Stores() {
		b.Run(k.Name, func(b *testing.B) {
			opened := openForLoad(b, k)
			for _, mode := range []lock.Mode{lock.Exclusive, lock.Shared} {
				for _, fair := range []bool{false, true} {
					b.Run(fmt.Sprintf("%s,fair=%t", mode, fair), func(b *testing.B) {
						for b.Loop() {
							l := startCrowd(b, opened, mode, fair)
							l.finish(time.Minute)
							granted := float64(l.granted.Load())
							b.ReportMetric(granted/l.elapsed.Seconds(), "grants/s")
							b.ReportMetric(float64(l.requests.Load()+l.watches.Load())/granted, "requests/grant")
						}
					})
				}
			}
		})
	}
}

func openForLoad(t testing.TB, k backend.Kind) backend.Instance {
	opened, err := k.Open(t.Context(), backend.Options{Namespace: fmt.Sprintf("lockproof-load-%016x", lock.SystemRuntime{}.Uint64())})
	require.Server(t, k.Server, err)
	t.Cleanup(func() { storetest.Must(t, opened.Close()) })
	return opened
}

// startCrowd lets 128 clients ask for one lock at once, and hold it for 10 ms.
func startCrowd(t testing.TB, opened backend.Instance, mode lock.Mode, fair bool) *load {
	l := newLoad(t, opened, 128, lock.Config{Fair: fair})
	for i := range l.clients {
		l.start(i, fmt.Sprintf("crowd-%s-%t", mode, fair), mode, 10*time.Millisecond)
	}
	return l
}

// testBacklog checks that the queue behind one long job drains while further jobs keep arriving.
func testBacklog(t *testing.T, opened backend.Instance) {
	const jobs, longJob = 100, 10
	l := newLoad(t, opened, jobs, lock.Config{Fair: true})
	arrivals := time.NewTicker(200 * time.Millisecond)
	defer arrivals.Stop()
	longest, gone := 0, ""
	for i := range jobs {
		if i > 0 {
			<-arrivals.C
		}
		waiting := i - int(l.granted.Load())
		longest = max(longest, waiting)
		// The job after the long one finds nobody waiting too, but only because it starts the backlog.
		if gone == "" && i > longJob+1 && waiting == 0 {
			gone = fmt.Sprintf("gone at job %d, after %.1f s", i+1, time.Since(l.began).Seconds())
		}
		hold := 10 * time.Millisecond
		if i == longJob {
			hold = 3 * time.Second
		}
		l.start(i, "backlog", lock.Exclusive, hold)
	}
	if gone == "" {
		gone = "never gone"
		t.Error("every job that arrived after the backlog had formed found others waiting")
	}
	t.Logf("%s; longest backlog %d, %s", l.finish(20*time.Second), longest, gone)
}

// A load is a set of clients, each of which makes one call.
type load struct {
	t       testing.TB
	ctx     context.Context
	giveUp  context.CancelFunc
	clients []*lock.Client
	errs    []error // by client
	began   time.Time
	elapsed time.Duration // until the last call had ended
	calls   sync.WaitGroup

	granted, requests, watches atomic.Int64
}

func newLoad(t testing.TB, opened backend.Instance, clients int, config lock.Config) *load {
	l := &load{t: t, errs: make([]error, clients)}
	l.ctx, l.giveUp = context.WithCancel(t.Context())
	var stores [8]lock.Store
	for i := range stores {
		stores[i] = loadStore{connectStore(t, opened, i, ""), l}
	}
	for i := range clients {
		l.clients = append(l.clients, storetest.Client(t, stores[i%len(stores)], fmt.Sprint("client-", i), config))
	}
	l.began = time.Now()
	return l
}

// start lets client i ask for the lock and hold it. The caller must call finish.
func (l *load) start(i int, name string, mode lock.Mode, hold time.Duration) {
	l.calls.Go(func() {
		l.errs[i] = l.clients[i].Do(l.ctx, name, func(context.Context, *lock.Lease) error {
			l.granted.Add(1)
			<-time.After(hold)
			return nil
		}, lock.WithMode(mode))
	})
}

// finish waits for the calls, cancels those that are left after limit, checks the cost and returns the figures.
func (l *load) finish(limit time.Duration) string {
	defer time.AfterFunc(limit, l.giveUp).Stop()
	l.calls.Wait()
	l.elapsed = time.Since(l.began)
	for _, c := range l.clients { // Close waits for housekeeping, which is part of the cost
		l.calls.Go(func() { _ = c.Close(l.t.Context()) })
	}
	l.calls.Wait()
	if failed := slices.DeleteFunc(l.errs, func(err error) bool { return err == nil }); len(failed) > 0 {
		l.t.Errorf("%d calls failed, such as: %v", len(failed), failed[0])
	}
	const maxCost = 60 // as in the simulator, watches included
	granted := l.granted.Load()
	perGrant := func(n *atomic.Int64) float64 { return float64(n.Load()) / float64(max(1, granted)) }
	requests, watches := perGrant(&l.requests), perGrant(&l.watches)
	if requests+watches > maxCost {
		l.t.Errorf("more than %d requests and watches per grant", maxCost)
	}
	return fmt.Sprintf("%d of %d calls granted in %.2f s, for %.1f requests and %.1f watches per grant",
		granted, len(l.clients), l.elapsed.Seconds(), requests, watches)
}

// loadStore counts calls. It is no Lister, because the lock needs none to grant or release.
type loadStore struct {
	lock.Store
	load *load
}

func (s loadStore) Capabilities() lock.Capabilities { return lock.CapabilitiesOf(s.Store) }
func (s loadStore) CanScan() error                  { return lock.CanScan(s.Store) }

func (s loadStore) Get(ctx context.Context, key string) (lock.Record, error) {
	s.load.requests.Add(1)
	return s.Store.Get(ctx, key)
}

func (s loadStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	s.load.requests.Add(1)
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

func (s loadStore) Delete(ctx context.Context, key string, old lock.Revision) error {
	s.load.requests.Add(1)
	return s.Store.Delete(ctx, key, old)
}

func (s loadStore) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	s.load.requests.Add(1)
	return s.Store.(lock.Scanner).Scan(ctx, dir)
}

func (s loadStore) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	s.load.watches.Add(1)
	return s.Store.(lock.Watcher).Wait(ctx, key, after)
}
