package lock_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeRuntime is the real runtime on the fake clock of a synctest bubble, which does
// not cover CLOCK_BOOTTIME.
type fakeRuntime struct{ lock.SystemRuntime }

func (fakeRuntime) Now() time.Duration { return fakeNow() }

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

// bareRuntime hides WithTimeoutCause, as the simulator's Runtime has none.
type bareRuntime struct{ lock.Runtime }

func fakeNow() time.Duration { return time.Since(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)) }

// effect is the fault injected into one request.
type effect int

const (
	pass         effect = iota
	loseRequest         // never arrives; hangs until the context ends
	loseReply           // is applied; hangs until the context ends
	breakReply          // is applied; an indefinite error at once
	breakRequest        // is not applied; an indefinite error at once
	delayRequest        // hangs until the context ends; applied by applyDelayed
	unavailable         // a definite error at once
	refuse              // a definite error at once
	retried             // is applied, then retried by the SDK, which conflicts with itself
	slow                // is applied after half a second, the reply takes another half
)

var errBroken = errors.New("connection reset")

// call is one request to the store.
type call struct {
	op    string // get, cas, delete or wait
	key   string
	count int // requests of this op before it, through this testStore
}

// testStore is one client's connection to a memory store. It records requests and
// injects failures. It loses the copies of a slow request, and does not record them, so that a
// test controls how the request ends; request_test.go covers the copies.
//
// The requests for the queue, the inbox and the gate run beside those for the lease record, so it
// keeps them apart. Only always and setQueue inject failures into them.
type testStore struct {
	*memory.Store
	caps lock.Capabilities

	mu         sync.Mutex
	calls      []string
	fault      func(call) effect
	queueCalls []string
	queueFault func(call) effect
	delayed    []func()
	pending    map[context.Context]bool
}

func newStore(mem *memory.Store) *testStore {
	return &testStore{Store: mem, caps: mem.Capabilities(), pending: map[context.Context]bool{}}
}

func (s *testStore) Capabilities() lock.Capabilities { return s.caps }

// set makes f choose the effect of every later request for a lease record, and removes all other faults.
func (s *testStore) set(f func(call) effect) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault, s.queueFault = f, nil
}

// setQueue makes f choose the effect of every later request for another key.
func (s *testStore) setQueue(f func(call) effect) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queueFault = f
}

// The keys that belong to the lock "k".
const queueKey, inboxKey = "lockproof-queue/k", "lockproof-inbox/k"

func isLeaseKey(key string) bool { return !strings.HasPrefix(key, "lockproof-") }

// always applies e to every request with one of ops, or to every request.
func (s *testStore) always(e effect, ops ...string) {
	f := func(c call) effect {
		if len(ops) == 0 || slices.Contains(ops, c.op) {
			return e
		}
		return pass
	}
	s.set(f)
	s.setQueue(f)
}

// once applies e to the next request with op.
func (s *testStore) once(e effect, op string) {
	done := false
	s.set(func(c call) effect {
		if done || c.op != op {
			return pass
		}
		done = true
		return e
	})
}

// takeCalls returns the requests for lease records since the previous call.
func (s *testStore) takeCalls() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	calls := s.calls
	s.calls = nil
	return calls
}

// takeQueueCalls is takeCalls for the other keys.
func (s *testStore) takeQueueCalls() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	calls := s.queueCalls
	s.queueCalls = nil
	return calls
}

// applyDelayed applies the writes that were delayed.
func (s *testStore) applyDelayed() {
	s.mu.Lock()
	late := s.delayed
	s.delayed = nil
	s.mu.Unlock()
	for _, f := range late {
		f()
	}
}

func (s *testStore) begin(ctx context.Context, op, key string) effect {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pending[ctx] {
		return loseRequest
	}
	s.pending[ctx] = op != "wait"
	calls, fault, count := &s.calls, s.fault, 0
	if !isLeaseKey(key) {
		calls, fault = &s.queueCalls, s.queueFault
	}
	for _, c := range *calls {
		if c == op {
			count++
		}
	}
	*calls = append(*calls, op)
	if fault == nil {
		return pass
	}
	return fault(call{op, key, count})
}

func hang(ctx context.Context) error {
	<-ctx.Done()
	return errors.Join(errBroken, lock.CauseOf(ctx))
}

func (s *testStore) Get(ctx context.Context, key string) (lock.Record, error) {
	switch s.begin(ctx, "get", key) {
	case pass, retried:
		return s.Store.Get(ctx, key)
	case unavailable:
		return lock.Record{}, lock.ErrUnavailable
	case refuse:
		return lock.Record{}, lock.ErrRefused
	case breakRequest, breakReply:
		return lock.Record{}, errBroken
	case slow:
		time.Sleep(500 * time.Millisecond)
		rec, err := s.Store.Get(ctx, key)
		time.Sleep(500 * time.Millisecond)
		return rec, err
	default:
		return lock.Record{}, hang(ctx)
	}
}

func (s *testStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	apply := func() (lock.Revision, error) {
		rev, err := s.Store.CompareAndSwap(context.WithoutCancel(ctx), key, old, value)
		if errors.Is(err, lock.ErrConflict) && !s.caps.ConflictReturnsCurrent {
			err = lock.ErrConflict
		}
		return rev, err
	}
	switch s.begin(ctx, "cas", key) {
	case loseRequest:
		return "", hang(ctx)
	case loseReply:
		_, _ = apply()
		return "", hang(ctx)
	case breakReply:
		_, _ = apply()
		return "", errBroken
	case breakRequest:
		return "", errBroken
	case delayRequest:
		s.mu.Lock()
		s.delayed = append(s.delayed, func() { _, _ = apply() })
		s.mu.Unlock()
		return "", hang(ctx)
	case unavailable:
		return "", lock.ErrUnavailable
	case refuse:
		return "", lock.ErrRefused
	case retried:
		_, _ = apply()
	case slow:
		time.Sleep(500 * time.Millisecond)
		defer time.Sleep(500 * time.Millisecond)
	}
	return apply()
}

func (s *testStore) Delete(ctx context.Context, key string, old lock.Revision) error {
	switch s.begin(ctx, "delete", key) {
	case loseRequest:
		return hang(ctx)
	case loseReply:
		_ = s.Store.Delete(ctx, key, old)
		return hang(ctx)
	case breakReply:
		_ = s.Store.Delete(ctx, key, old)
		return errBroken
	case breakRequest:
		return errBroken
	case unavailable:
		return lock.ErrUnavailable
	case refuse:
		return lock.ErrRefused
	case retried:
		_ = s.Store.Delete(ctx, key, old)
	}
	return s.Store.Delete(ctx, key, old)
}

func (s *testStore) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	switch s.begin(ctx, "wait", key) {
	case unavailable:
		return lock.Record{}, lock.ErrUnavailable
	case refuse:
		return lock.Record{}, lock.ErrRefused
	case breakRequest, breakReply:
		return lock.Record{}, errBroken
	case loseRequest, loseReply, delayRequest:
		return lock.Record{}, hang(ctx)
	}
	return s.Store.Wait(ctx, key, after)
}

// The settings of most tests: with them a lease lasts 8.91 s for its holder, and
// others can take over after 9.09 s.
const (
	ttl           = 9 * time.Second
	renewEvery    = 3 * time.Second
	pollEvery     = ttl / 10
	validFor      = 8910 * time.Millisecond
	takeoverAfter = 9090 * time.Millisecond
)

func config(owner string) lock.Config {
	return lock.Config{Owner: owner, TTL: ttl, RequestTimeout: ttl / 6}
}

// newClient returns a client that is closed at the end of the test.
func newClient(t testing.TB, store lock.Store, cfg lock.Config) *lock.Client {
	t.Helper()
	return newClientOn(t, store, fakeRuntime{}, cfg)
}

func newClientOn(t testing.TB, store lock.Store, rt lock.Runtime, cfg lock.Config) *lock.Client {
	t.Helper()
	cfg.Runtime = rt
	c, err := lock.New(store, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if s, ok := store.(*testStore); ok {
			s.set(nil)
		}
		var joined interface{ Unwrap() []error }
		if !errors.As(c.Close(context.Background()), &joined) {
			return
		}
		for _, err := range joined.Unwrap() {
			if !errors.Is(err, lock.ErrLeftBehind) { // a test may end while a waiter is partitioned
				t.Errorf("close: %v", err)
			}
		}
	})
	return c
}

// testClient is a client with its own connection to the store.
type testClient struct {
	*lock.Client
	store *testStore
}

func newTestClient(t testing.TB, mem *memory.Store, owner string) testClient {
	t.Helper()
	s := newStore(mem)
	return testClient{newClient(t, s, config(owner)), s}
}

func mustAcquire(t testing.TB, c *lock.Client, name string, options ...lock.Option) *lock.Lease {
	t.Helper()
	l, err := c.Acquire(context.Background(), name, options...)
	if err != nil {
		t.Fatalf("acquire: %v", err)
	}
	return l
}

func mustRelease(t testing.TB, l *lock.Lease) {
	t.Helper()
	if err := l.Release(context.Background()); err != nil {
		t.Fatalf("release: %v", err)
	}
}

// pendingAcquire is an Acquire in progress.
type pendingAcquire struct {
	lease *lock.Lease
	err   error
	at    time.Duration
	done  chan struct{}
}

func startAcquire(ctx context.Context, c *lock.Client, name string, options ...lock.Option) *pendingAcquire {
	a := &pendingAcquire{done: make(chan struct{})}
	go func() {
		defer close(a.done)
		a.lease, a.err = c.Acquire(ctx, name, options...)
		a.at = fakeNow()
	}()
	return a
}

// wait waits until the Acquire has returned, and returns the time at which it did.
func (a *pendingAcquire) wait(t testing.TB) time.Duration {
	t.Helper()
	<-a.done
	return a.at
}

func (a *pendingAcquire) ended() bool {
	synctest.Wait()
	select {
	case <-a.done:
		return true
	default:
		return false
	}
}

// wantNear checks that got is want or at most slack later.
func wantNear(t testing.TB, what string, got, want, slack time.Duration) {
	t.Helper()
	if got < want || got > want+slack {
		t.Errorf("%s: %s, want %s to %s", what, got, want, want+slack)
	}
}

func wantCalls(t *testing.T, s *testStore, what string, want ...string) {
	t.Helper()
	if got := s.takeCalls(); !slices.Equal(got, want) {
		t.Errorf("%s: requests %v, want %v", what, got, want)
	}
}

// allCaps are the capabilities of all kinds of stores.
var allCaps = map[string]lock.Capabilities{
	"watch and current": {Watch: true, ConflictReturnsCurrent: true},
	"watch":             {Watch: true},
	"current":           {ConflictReturnsCurrent: true},
	"neither":           {},
}

func fmtErr(err error) string {
	if err == nil {
		return "<nil>"
	}
	return err.Error()
}

// tamper replaces the record of k.
func tamper(t *testing.T, s *testStore, record string) {
	t.Helper()
	put(t, s.Store, "k", record)
}

func put(t *testing.T, mem *memory.Store, key, value string) {
	t.Helper()
	if _, err := mem.Put(t.Context(), key, []byte(value)); err != nil {
		t.Fatal(err)
	}
}

// stored returns the value of a key, or "" if there is none.
func stored(mem *memory.Store, key string) string {
	rec, _ := mem.Get(context.Background(), key)
	return string(rec.Value)
}

// wantKeys checks that the store has exactly these keys, once the clients have nothing left to do.
func wantKeys(t *testing.T, mem *memory.Store, want ...string) {
	t.Helper()
	synctest.Wait()
	keys, err := mem.List(t.Context(), "")
	if slices.Sort(keys); err != nil || !slices.Equal(keys, want) {
		t.Errorf("the store has the keys %q, want %q; %v", keys, want, err)
	}
}

// ticketOf returns a ticket that lasts for ttl and has a turn of one second.
func ticketOf(owner string, number int, mode lock.Mode) string {
	return fmt.Sprintf(`{"id":"%s-1","owner":%[1]q,"ttl_ms":9000,"renewed_ms":%d,"number":%d,"mode":%q,"notice_ms":900,"take_ms":100}`,
		owner, time.Now().UnixMilli(), number, mode)
}

func queueOf(tickets ...string) string {
	return `{"v":2,"tickets":[` + strings.Join(tickets, ",") + `]}`
}

func heldBy(id string, token uint64, seq int) string {
	return fmt.Sprintf(`{"v":2,"token":%d,"mode":"exclusive","holders":[{"id":%q,"owner":"x","ttl_ms":9000,"beat":%d}]}`, token, id, seq)
}

func lostReason(err error) lock.LostReason {
	var lost *lock.LostError
	if !errors.Is(err, lock.ErrLost) || !errors.As(err, &lost) {
		return lock.LostReason(fmt.Sprintf("not an ErrLost: %v", err))
	}
	return lost.Reason
}

type contextKey struct{}

// record reads the record directly, without faults.
func record(t *testing.T, s *testStore) string {
	t.Helper()
	rec, err := s.Store.Get(context.Background(), "k")
	if err != nil {
		t.Fatal(err)
	}
	return string(rec.Value)
}

// shared is the option of a reader.
func shared() lock.Option { return lock.WithMode(lock.Shared) }

func newTestClients(t *testing.T, names string) (all []testClient, mem *memory.Store) {
	mem = memory.New()
	for _, name := range strings.Fields(names) {
		all = append(all, newTestClient(t, mem, name))
	}
	return all, mem
}

// startRelease calls Release in a goroutine and returns its result.
func startRelease(ctx context.Context, l *lock.Lease) <-chan error {
	done := make(chan error, 1)
	go func() { done <- l.Release(ctx) }()
	synctest.Wait()
	return done
}

func dataOf(t *testing.T, c *lock.Client) string {
	t.Helper()
	info := inspect(t, c)
	return string(info.Data) + " " + info.Attributes["step"]
}

func errOf[T any](_ T, err error) error { return err }

// wantNoTrace checks that no record names owner "a" as a holder or a waiter.
func wantNoTrace(t *testing.T, mem *memory.Store, prefix string) {
	t.Helper()
	keys, err := mem.List(t.Context(), prefix)
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range keys {
		if rec, err := mem.Get(t.Context(), key); err != nil || strings.Contains(string(rec.Value), `"owner":"a"`) {
			t.Errorf("record %s: %.200s, %v", key, rec.Value, err)
		}
	}
}

// noJitterRuntime always draws 0, so that every backoff is the shortest possible.
type noJitterRuntime struct{ fakeRuntime }

func (noJitterRuntime) Uint64() uint64 { return 0 }

// newLoggingClient returns a client and a function that drains its log.
func newLoggingClient(t *testing.T, mem *memory.Store, owner string) (testClient, func() string) {
	t.Helper()
	var mu sync.Mutex
	var out bytes.Buffer
	write := writer(func(p []byte) (int, error) {
		mu.Lock()
		defer mu.Unlock()
		return out.Write(p)
	})
	s := newStore(mem)
	cfg := config(owner)
	cfg.Logger = slog.New(slog.NewTextHandler(write, &slog.HandlerOptions{Level: slog.LevelDebug}))
	return testClient{newClient(t, s, cfg), s}, func() string {
		synctest.Wait()
		mu.Lock()
		defer mu.Unlock()
		defer out.Reset()
		return out.String()
	}
}

type writer func([]byte) (int, error)

func (w writer) Write(p []byte) (int, error) { return w(p) }

// jumpRuntime has a clock that can be advanced without firing timers, as after a
// suspend.
type jumpRuntime struct {
	fakeRuntime
	by *atomic.Int64
}

func (r jumpRuntime) Now() time.Duration { return fakeNow() + time.Duration(r.by.Load()) }

// wantTakeoverAfterExpiry waits for the contender's grant, and checks that l has ended by then.
func wantTakeoverAfterExpiry(t *testing.T, l *lock.Lease, contender *pendingAcquire) {
	t.Helper()
	if contender.wait(t); contender.err != nil || l.Valid() {
		t.Fatalf("takeover (%v) with %s left of the old lease", contender.err, l.Remaining())
	}
}

// run runs f as a subtest on a fake clock.
func run(t *testing.T, name string, f func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
}

func mustAbandon(t *testing.T, l *lock.Lease) lock.Handle {
	t.Helper()
	h, err := l.Abandon(t.Context())
	if err != nil {
		t.Fatalf("abandon: %v", err)
	}
	return h
}

func inspect(t *testing.T, c *lock.Client) lock.Info {
	t.Helper()
	info, err := c.Inspect(t.Context(), "k")
	if err != nil {
		t.Fatal(err)
	}
	return info
}

// wantIdle checks that c keeps nothing for calls, leases or tasks.
func wantIdle(t *testing.T, c *lock.Client) {
	t.Helper()
	if synctest.Wait(); c.Usage() != (lock.Usage{}) {
		t.Errorf("the client is not idle: %+v", c.Usage())
	}
}

// link is one process's connection to a remote store. Each message takes 40 to 60 % of the
// round trip, and is dropped if its context ends first or the link is down.
type link struct {
	*memory.Store
	caps             lock.Capabilities
	roundTrip        atomic.Int64
	down, silent     atomic.Bool // messages fail at once, or are lost
	requests, events atomic.Int64
}

func newLink(mem *memory.Store, caps lock.Capabilities, roundTrip time.Duration) *link {
	l := &link{Store: mem, caps: caps}
	l.setRoundTrip(roundTrip)
	return l
}

func (l *link) setRoundTrip(d time.Duration) { l.roundTrip.Store(int64(d)) }

func (l *link) Capabilities() lock.Capabilities { return l.caps }

func (l *link) hop(ctx context.Context) error {
	roundTrip := time.Duration(l.roundTrip.Load())
	if (fakeRuntime{}).Sleep(ctx, roundTrip*2/5+rand.N(roundTrip/5)) != nil {
		return lock.CauseOf(ctx)
	}
	if l.down.Load() {
		return errBroken
	}
	if l.silent.Load() {
		return hang(ctx)
	}
	return nil
}

func (l *link) request(ctx context.Context, apply func(context.Context) error) error {
	l.requests.Add(1)
	if err := l.hop(ctx); err != nil {
		return err
	}
	result := apply(context.WithoutCancel(ctx))
	if err := l.hop(ctx); err != nil {
		return err
	}
	if errors.Is(result, lock.ErrConflict) && !l.caps.ConflictReturnsCurrent {
		return lock.ErrConflict
	}
	return result
}

func (l *link) Get(ctx context.Context, key string) (rec lock.Record, err error) {
	err = l.request(ctx, func(ctx context.Context) (err error) {
		rec, err = l.Store.Get(ctx, key)
		return err
	})
	return rec, err
}

func (l *link) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (rev lock.Revision, err error) {
	err = l.request(ctx, func(ctx context.Context) (err error) {
		rev, err = l.Store.CompareAndSwap(ctx, key, old, value)
		return err
	})
	return rev, err
}

func (l *link) Delete(ctx context.Context, key string, old lock.Revision) error {
	return l.request(ctx, func(ctx context.Context) error { return l.Store.Delete(ctx, key, old) })
}

func (l *link) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	rec, result := l.Store.Wait(ctx, key, after)
	if err := l.hop(ctx); err != nil {
		return lock.Record{}, err
	}
	l.events.Add(1)
	return rec, result
}

// newRemote returns a link to a new store that takes about 50 ms to deliver a request.
func newRemote() *link {
	return newLink(memory.New(), allCaps["watch and current"], 100*time.Millisecond)
}

// newClientWith returns a client whose store has the given capabilities.
func newClientWith(t testing.TB, mem *memory.Store, caps lock.Capabilities, owner string) testClient {
	t.Helper()
	s := newStore(mem)
	s.caps = caps
	return testClient{newClient(t, s, config(owner)), s}
}

// eachStore runs f for each kind of store, with two clients of it.
func eachStore(t *testing.T, f func(t *testing.T, a, b testClient)) {
	for name, caps := range allCaps {
		run(t, name, func(t *testing.T) {
			mem := memory.New()
			f(t, newClientWith(t, mem, caps, "a"), newClientWith(t, mem, caps, "b"))
		})
	}
}

// wantFreeWithin checks that a new client acquires the lock within limit.
func wantFreeWithin(t *testing.T, mem *memory.Store, limit time.Duration) {
	t.Helper()
	l, err := newClient(t, mem, config("next")).Acquire(t.Context(), "k", lock.WithWaitLimit(limit))
	if err != nil {
		t.Fatalf("the lock is not free within %s: %v", limit, err)
	}
	mustRelease(t, l)
}

// waiters returns the owners in the queue.
func waiters(t *testing.T, c *lock.Client) string {
	t.Helper()
	synctest.Wait()
	var owners []string
	for _, w := range inspect(t, c).Queue {
		owners = append(owners, w.Owner)
	}
	return strings.Join(owners, " ")
}

// panicOf returns the value with which f panics.
func panicOf(f func()) (p any) {
	defer func() { p = recover() }()
	f()
	return nil
}

// taskRuntime counts its running tasks. It hides the optional methods of a Runtime, so that
// every request has a task of its own.
type taskRuntime struct {
	lock.Runtime
	tasks *atomic.Int64
}

func countingTasks() taskRuntime { return taskRuntime{fakeRuntime{}, new(atomic.Int64)} }

func (r taskRuntime) Go(f func()) (join func()) {
	r.tasks.Add(1)
	return r.Runtime.Go(func() {
		defer r.tasks.Add(-1)
		f()
	})
}

func canceled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// slowLog takes d for each message of one level, and discards the others.
type slowLog struct {
	slog.Handler
	level slog.Level
	d     time.Duration
}

func (h slowLog) Enabled(_ context.Context, level slog.Level) bool { return level == h.level }
func (h slowLog) WithAttrs([]slog.Attr) slog.Handler               { return h }

func (h slowLog) Handle(context.Context, slog.Record) error {
	time.Sleep(h.d)
	return nil
}

// hold returns a function for Do that takes d, or until its context is done.
func hold(d time.Duration) func(context.Context, *lock.Lease) error {
	return func(ctx context.Context, _ *lock.Lease) error { return fakeRuntime{}.Sleep(ctx, d) }
}

const freeRecord = `{"v":2,"token":7}`
