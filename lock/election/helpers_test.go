package election_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/goleak"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/lock/election"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// With these settings a lease lasts 8.91 s for its holder, a leader's context ends 3 s
// earlier, and others can take over after 9.09 s.
const (
	ttl   = 9 * time.Second
	grace = 3 * time.Second
)

// fakeRuntime is the real runtime on the fake clock of a synctest bubble, which does
// not cover CLOCK_BOOTTIME.
type fakeRuntime struct{ lock.SystemRuntime }

func (fakeRuntime) Now() time.Duration {
	return time.Since(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC))
}

func (fakeRuntime) Sleep(ctx context.Context, d time.Duration) error {
	if ctx.Err() != nil || d <= 0 { // timers that are due at once crash the race detector (go.dev/issue/78156)
		return context.Cause(ctx)
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-timer.C:
		return nil
	}
}

// partitionStore is one process's connection to the store. While it is cut, requests
// have no effect and get no reply.
type partitionStore struct {
	*memory.Store
	cut atomic.Bool
}

func (l *partitionStore) Get(ctx context.Context, key string) (lock.Record, error) {
	if l.cut.Load() {
		<-ctx.Done()
		return lock.Record{}, lock.CauseOf(ctx)
	}
	return l.Store.Get(ctx, key)
}

func (l *partitionStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if l.cut.Load() {
		<-ctx.Done()
		return "", lock.CauseOf(ctx)
	}
	return l.Store.CompareAndSwap(ctx, key, old, value)
}

// uncancelableStore applies writes even if their context is done.
type uncancelableStore struct{ *memory.Store }

func (s uncancelableStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	return s.Store.CompareAndSwap(context.WithoutCancel(ctx), key, old, value)
}

// readOnlyStore fails all writes.
type readOnlyStore struct{ *memory.Store }

func (readOnlyStore) CompareAndSwap(context.Context, string, lock.Revision, []byte) (lock.Revision, error) {
	return "", lock.ErrUnavailable
}

// pollingStore cannot watch.
type pollingStore struct{ lock.Store }

func open(t *testing.T, store lock.Store, identity string, change ...func(*election.Config)) *election.Election {
	t.Helper()
	cfg := election.Config{Lock: lock.Config{Owner: identity, TTL: ttl, RenewEvery: ttl / 3}, Grace: grace, ReleaseOnCancel: true}
	for _, f := range change {
		f(&cfg)
	}
	cfg.Lock.Runtime = fakeRuntime{}
	e, err := election.New(store, "scheduler", cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := e.Close(context.Background()); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return e
}

// eventLog records events in order.
type eventLog struct {
	mu    sync.Mutex
	began time.Time
	lines []string
}

func newEventLog() *eventLog { return &eventLog{began: time.Now()} }

func (d *eventLog) add(format string, args ...any) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lines = append(d.lines, fmt.Sprintf("%s ", time.Since(d.began))+fmt.Sprintf(format, args...))
}

func (d *eventLog) events() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.lines)
}

// running is a Run in progress.
type running struct {
	cancel context.CancelFunc
	done   chan struct{}
	err    error
}

func start(e *election.Election, callbacks election.LeaderCallbacks) *running {
	ctx, cancel := context.WithCancel(context.Background())
	r := &running{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(r.done)
		r.err = e.Run(ctx, callbacks)
	}()
	return r
}

// stop cancels the Run and returns its error.
func (r *running) stop() error {
	r.cancel()
	<-r.done
	return r.err
}

// leads returns callbacks that log to d. The leader's work ends drain after its context.
func leads(d *eventLog, identity string, drain time.Duration) election.LeaderCallbacks {
	return election.LeaderCallbacks{
		OnStartedLeading: func(ctx context.Context) {
			d.add("%s starts", identity)
			<-ctx.Done()
			time.Sleep(drain)
			d.add("%s returns", identity)
		},
		OnStoppedLeading: func() { d.add("%s stopped", identity) },
	}
}

func wantEvents(t *testing.T, d *eventLog, lines ...string) {
	t.Helper()
	if diff := cmp.Diff(lines, d.events()); diff != "" {
		t.Errorf("events (-want +got):\n%s", diff)
	}
}

// elect returns a term and how long the campaign took.
func elect(t *testing.T, e *election.Election) (*election.Term, time.Duration) {
	t.Helper()
	began := time.Now()
	term, err := e.Campaign(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return term, time.Since(began)
}

// starts returns the leaders in order.
func (d *eventLog) starts() string {
	var all []string
	for _, line := range d.events() {
		if words := strings.Fields(line); words[2] == "starts" {
			all = append(all, words[1])
		}
	}
	return strings.Join(all, " ")
}
