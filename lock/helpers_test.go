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

// fakeRuntime is the real runtime on the fake clock of a synctest bubble, without its watch for a suspend.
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

const ms = time.Millisecond

// call is one request to the store.
type call struct {
	op    string // get, scan, cas, delete or wait
	key   string
	count int // requests of this op before it, through this testStore
}

// testStore is one client's connection to a memory store. It records requests and injects failures.
// Each copy of a repeated request counts as a request.
type testStore struct {
	*memory.Store
	caps lock.Capabilities

	mu      sync.Mutex
	calls   []string
	fault   func(call) effect
	delayed []func()
}

func newStore(mem *memory.Store) *testStore { return &testStore{Store: mem, caps: mem.Capabilities()} }

func (s *testStore) Capabilities() lock.Capabilities { return s.caps }

// set makes f choose the effect of every later request. Nil ends the faults.
func (s *testStore) set(f func(call) effect) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault = f
}

// always applies e to every request with one of ops, or to every request.
func (s *testStore) always(e effect, ops ...string) {
	s.set(func(c call) effect {
		if len(ops) == 0 || slices.Contains(ops, c.op) {
			return e
		}
		return pass
	})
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

// takeCalls returns the requests since the previous call.
func (s *testStore) takeCalls() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	calls := s.calls
	s.calls = nil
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

func (s *testStore) begin(op, key string) effect {
	s.mu.Lock()
	defer s.mu.Unlock()
	count := 0
	for _, c := range s.calls {
		if c == op {
			count++
		}
	}
	s.calls = append(s.calls, op)
	if s.fault == nil {
		return pass
	}
	return s.fault(call{op, key, count})
}

func hang(ctx context.Context) error {
	<-ctx.Done()
	return errors.Join(errBroken, lock.CauseOf(ctx))
}

// inject sends a request, which apply carries out, with the effect that the test has chosen.
func inject[T any](ctx context.Context, s *testStore, op, key string, request func(context.Context) (T, error)) (none T, _ error) {
	apply := func() (T, error) {
		result, err := request(context.WithoutCancel(ctx))
		if errors.Is(err, lock.ErrConflict) && !s.caps.ConflictReturnsCurrent {
			err = lock.ErrConflict
		}
		return result, err
	}
	switch s.begin(op, key) {
	case loseRequest:
		return none, hang(ctx)
	case loseReply:
		_, _ = apply()
		return none, hang(ctx)
	case breakReply:
		_, _ = apply()
		return none, errBroken
	case breakRequest:
		return none, errBroken
	case delayRequest:
		s.mu.Lock()
		s.delayed = append(s.delayed, func() { _, _ = apply() })
		s.mu.Unlock()
		return none, hang(ctx)
	case unavailable:
		return none, lock.ErrUnavailable
	case refuse:
		return none, lock.ErrRefused
	case retried:
		_, _ = apply()
	case slow:
		if (fakeRuntime{}).Sleep(ctx, 500*ms) != nil {
			return none, lock.CauseOf(ctx)
		}
		result, err := apply()
		if (fakeRuntime{}).Sleep(ctx, 500*ms) != nil {
			return none, lock.CauseOf(ctx)
		}
		return result, err
	}
	return apply()
}

func (s *testStore) Get(ctx context.Context, key string) (lock.Record, error) {
	return inject(ctx, s, "get", key, func(ctx context.Context) (lock.Record, error) { return s.Store.Get(ctx, key) })
}

func (s *testStore) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	return inject(ctx, s, "scan", dir, func(ctx context.Context) (map[string]lock.Record, error) { return s.Store.Scan(ctx, dir) })
}

func (s *testStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	return inject(ctx, s, "cas", key, func(ctx context.Context) (lock.Revision, error) { return s.Store.CompareAndSwap(ctx, key, old, value) })
}

func (s *testStore) Delete(ctx context.Context, key string, old lock.Revision) error {
	return errOf(inject(ctx, s, "delete", key, func(ctx context.Context) (any, error) { return nil, s.Store.Delete(ctx, key, old) }))
}

func (s *testStore) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	switch s.begin("wait", key) {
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
	validFor      = 8910 * ms
	takeoverAfter = 9090 * ms
)

func config(owner string) lock.Config {
	return lock.Config{Owner: owner, TTL: ttl, RequestTimeout: ttl / 6}
}

// fair returns cfg with Config.Fair set.
func fair(cfg lock.Config) lock.Config {
	cfg.Fair = true
	return cfg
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
		_ = c.Close(context.Background()) // a test may end while its client is cut off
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

// newFairClient is newTestClient with Config.Fair.
func newFairClient(t testing.TB, mem *memory.Store, owner string) testClient {
	t.Helper()
	s := newStore(mem)
	return testClient{newClient(t, s, fair(config(owner))), s}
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

// heldBy returns the record of a lock, a ticket or a reader whose holder has just written it, and never renews it.
func heldBy(id string, token uint64) string {
	return fmt.Sprintf(`{"v":3,"token":%d,"holder":{"id":%q,"owner":%[2]q,"ttl_ms":9000,"renewed_ms":%d}}`, token, id, time.Now().UnixMilli())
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
	for name := range strings.FieldsSeq(names) {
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

func inspect(t *testing.T, c *lock.Client) lock.Info {
	t.Helper()
	info, err := c.Inspect(t.Context(), "k")
	if err != nil {
		t.Fatal(err)
	}
	return info
}

// wantHeld checks that a try of c finds the lock "k" held. After that, c no longer guesses that the lock is new.
func wantHeld(t *testing.T, c *lock.Client) {
	t.Helper()
	if _, err := c.TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) {
		t.Fatalf("a try: %v", err)
	}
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
	steady           bool // each message takes exactly half the round trip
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
	delay := roundTrip / 2
	if !l.steady {
		delay = roundTrip*2/5 + rand.N(roundTrip/5)
	}
	if (fakeRuntime{}).Sleep(ctx, delay) != nil {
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

func (l *link) Scan(ctx context.Context, dir string) (found map[string]lock.Record, err error) {
	err = l.request(ctx, func(ctx context.Context) (err error) {
		found, err = l.Store.Scan(ctx, dir)
		return err
	})
	return found, err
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
	return newLink(memory.New(), allCaps["watch and current"], 100*ms)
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

// waiters returns the owners in the queue, of which a client without Config.Fair sees only a writer that waits for readers.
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

const freeRecord = `{"v":3,"token":7}`

// eachOrder runs f without and with Config.Fair. The settings that it gets are the defaults, but for TTL.
func eachOrder(t *testing.T, name string, f func(*testing.T, lock.Config)) {
	for _, fair := range []bool{false, true} {
		run(t, strings.TrimPrefix(fmt.Sprint(name, ", fair=", fair), ", "), func(t *testing.T) { f(t, lock.Config{TTL: ttl, Fair: fair}) })
	}
}

// putTicket stores the ticket of a dead waiter for the lock "k", and returns its key.
func putTicket(t *testing.T, mem *memory.Store, number int, owner string, mode lock.Mode) string {
	t.Helper()
	key := fmt.Sprintf("lockproof-queue/k/%020d-%s-%s", number, owner, mode)
	put(t, mem, key, heldBy(owner, 1))
	return key
}

// putReaders makes dead readers with these ids hold the lock "k" with token 5.
func putReaders(t *testing.T, mem *memory.Store, ids ...string) {
	t.Helper()
	for _, id := range ids {
		put(t, mem, readerKey(id), heldBy(id, 1))
	}
	put(t, mem, "k", `{"v":3,"token":5,"readers":["`+strings.Join(ids, `","`)+`"],"read_token":5}`)
}

func readerKey(id string) string { return "lockproof-readers/k/" + id }

// wantFree checks that the record of the lock "k" has the given token and no holder.
func wantFree(t *testing.T, mem *memory.Store, token uint64) {
	t.Helper()
	if got := stored(mem, "k"); !strings.HasSuffix(got, fmt.Sprintf(`"token":%d}`, token)) {
		t.Errorf("the record is %s, want it free with token %d", got, token)
	}
}

// eachCrowd runs f for each kind of store, with a lease and n further clients. All have Config.Fair.
func eachCrowd(t *testing.T, name string, n int, f func(t *testing.T, holder testClient, l *lock.Lease, others []testClient)) {
	for kind, caps := range allCaps {
		run(t, strings.TrimPrefix(name+", "+kind, ", "), func(t *testing.T) {
			mem := memory.New()
			connect := func(owner string) testClient {
				s := newStore(mem)
				s.caps = caps
				return testClient{newClient(t, s, fair(config(owner))), s}
			}
			holder := connect("holder")
			var others []testClient
			for i := range n {
				others = append(others, connect(fmt.Sprint("w", i)))
			}
			f(t, holder, mustAcquire(t, holder.Client, "k"), others)
		})
	}
}

var modes = []lock.Mode{lock.Exclusive, lock.Shared}

// once acquires the lock "k" and releases it, and returns how long it has waited.
func once(t *testing.T, c *lock.Client, options ...lock.Option) time.Duration {
	t.Helper()
	began := fakeNow()
	l := mustAcquire(t, c, "k", options...)
	waited := fakeNow() - began
	mustRelease(t, l)
	return waited
}
