// Package load runs ordinary workloads against a store of finite capacity, on a fake clock. They were
// written from the lock's documentation alone, and so share nothing with the tests of package lock.
package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
)

const (
	ms, sec    = time.Millisecond, time.Second
	ttl        = 10 * sec // the default
	slack      = 250 * ms // allowed on top of a documented time limit
	maxPerCall = 60       // store requests per call, on average
)

// A style is how a caller waits.
type style int

const (
	patient   style = iota
	timeout         // Do with a context timeout
	waitLimit       // Do with WithWaitLimit
	try             // TryDo
)

var (
	impatient = []style{timeout, waitLimit, try}
	mixed     = []style{patient, patient, patient, timeout, waitLimit, try}
)

// A group is a stream of calls that arrive at random, however slow earlier ones are.
type group struct {
	calls       int
	from, over  time.Duration // window of arrivals; over 0 is a burst
	names       int           // lock names, with Zipf popularity; default 1
	permits     int           // if set, the call is AcquireAny on that many names
	readers     float64       // share of calls in shared mode
	hold, limit time.Duration // time under the lock; timeout of a call that may give up
	styles      []style       // default: patient
	doomed      bool          // runs in the process that crashes
}

type scenario struct {
	name    string
	store   profile
	fair    bool
	clients int
	crashAt time.Duration // when the doomed process dies
	drain   time.Duration // all calls end this long after the last arrival
	served  float64       // least share of impatient calls that get the lock
	groups  []group
}

var scenarios = []scenario{
	{name: "thousand-names", store: profile{rate: 3000, watch: true, scan: true, current: true}, clients: 50, drain: 10 * sec, served: 0.7,
		groups: []group{{calls: 3000, over: 30 * sec, names: 1000, readers: 0.7, hold: 10 * ms, limit: 500 * ms, styles: mixed}}},
	{name: "thousand-names-bare-throttled-store", store: profile{rate: 1000, throttle: true}, clients: 50, drain: 20 * sec, served: 0.6,
		groups: []group{{calls: 2000, over: 40 * sec, names: 1000, readers: 0.5, hold: 10 * ms, limit: sec, styles: mixed}}},
	{name: "thousand-names-fair-with-burst", store: profile{rate: 3000, watch: true, scan: true}, fair: true, clients: 30, drain: 20 * sec, served: 0.6,
		groups: []group{
			{calls: 1500, over: 30 * sec, names: 1000, readers: 0.5, hold: 10 * ms, limit: sec, styles: mixed},
			{calls: 400, from: 10 * sec, names: 1000, readers: 0.5, hold: 10 * ms}}},
	{name: "one-client-many-goroutines", store: profile{rate: 2000, watch: true, current: true}, clients: 1, drain: 30 * sec,
		groups: []group{{calls: 600, over: 100 * ms, names: 3, readers: 0.3, hold: 5 * ms, limit: 2 * sec, styles: mixed}}},
	{name: "fleet-starts-on-one-lock", store: profile{rate: 2000, watch: true, scan: true, current: true}, clients: 200, drain: 40 * sec,
		groups: []group{{calls: 200, hold: 25 * ms}}},
	{name: "fair-queue-by-polling", store: profile{rate: 1500, throttle: true, scan: true, current: true}, fair: true, clients: 60, drain: 60 * sec,
		groups: []group{{calls: 120, over: sec, readers: 0.3, hold: 50 * ms, limit: 3 * sec, styles: mixed}}},
	{name: "long-lived-readers", store: profile{rate: 2000, watch: true, scan: true, current: true}, clients: 40, drain: 20 * sec,
		groups: []group{
			{calls: 120, over: 2 * sec, readers: 1, hold: 25 * sec},
			{calls: 400, over: 40 * sec, readers: 1, hold: 20 * ms, limit: sec, styles: mixed},
			{calls: 20, from: 3 * sec, over: 20 * sec, hold: 20 * ms, limit: 500 * ms, styles: impatient},
			{calls: 4, from: 20 * sec, over: 15 * sec, hold: 100 * ms}}},
	{name: "callers-give-up-behind-slow-holder", store: profile{rate: 2000, watch: true, scan: true, current: true}, fair: true, clients: 25, drain: 15 * sec,
		groups: []group{
			{calls: 1, hold: 15 * sec},
			{calls: 800, from: sec, over: 20 * sec, readers: 0.3, hold: 5 * ms, limit: sec, styles: impatient},
			{calls: 20, from: sec, over: 20 * sec, hold: 20 * ms}}},
	{name: "cron-fleet-tries-at-once", store: profile{rate: 1000, throttle: true, current: true}, clients: 150, drain: 15 * sec, served: 0.02,
		groups: []group{
			{calls: 300, over: 500 * ms, names: 20, hold: 3 * sec, styles: []style{try}},
			{calls: 300, from: 20 * sec, over: 500 * ms, names: 20, hold: 3 * sec, styles: []style{try}},
			{calls: 20, from: sec, over: 20 * sec, names: 20, readers: 0.5, hold: 50 * ms}}},
	{name: "semaphore", store: profile{rate: 2000, watch: true, scan: true, current: true}, clients: 40, drain: 20 * sec, served: 0.5,
		groups: []group{
			{calls: 500, over: 30 * sec, permits: 8, hold: 200 * ms, limit: 2 * sec, styles: []style{patient, timeout, waitLimit}},
			{calls: 60, from: 10 * sec, permits: 8, hold: 200 * ms}}},
	{name: "crash-with-many-fair-waiters", store: profile{rate: 2000, watch: true, scan: true, current: true}, fair: true, clients: 20, crashAt: 3 * sec, drain: 3 * ttl,
		groups: []group{
			{calls: 1, hold: 60 * sec, doomed: true},
			{calls: 150, from: sec, over: sec, readers: 0.3, hold: 20 * ms, doomed: true},
			{calls: 100, from: sec, over: 10 * sec, readers: 0.3, hold: 20 * ms, limit: 2 * sec, styles: mixed}}},
	{name: "crash-with-many-readers", store: profile{rate: 1500}, clients: 20, crashAt: 5 * sec, drain: 3 * ttl,
		groups: []group{
			{calls: 200, over: 2 * sec, names: 10, readers: 1, hold: 60 * sec, doomed: true},
			{calls: 30, from: 3 * sec, over: sec, names: 10, hold: 20 * ms, doomed: true},
			{calls: 300, from: 3 * sec, over: 20 * sec, names: 10, readers: 0.6, hold: 20 * ms, limit: sec, styles: mixed}}},
}

func TestWorkloads(t *testing.T) {
	slow.Test(t)
	for _, sc := range scenarios {
		t.Run(sc.name, func(t *testing.T) { synctest.Test(t, sc.run) })
	}
}

func (sc scenario) run(t *testing.T) {
	start, calls, lastArrival := time.Now(), 0, time.Duration(0)
	for _, g := range sc.groups {
		calls, lastArrival = calls+g.calls, max(lastArrival, g.from+g.over)
	}
	bg := context.Background()
	ctx, abort := context.WithCancelCause(bg)
	defer abort(nil)
	defer time.AfterFunc(lastArrival+sc.drain, func() { abort(errors.New("the backlog did not drain in time")) }).Stop()
	srv := &server{profile: sc.store, mem: memory.New()}
	load := &meter{fuse: int64(2 * maxPerCall * calls), blow: func() { abort(errors.New("stopped at twice the request budget")) }}
	connect := func(m *meter) (*lock.Client, *conn) {
		c := &conn{server: srv, meter: m}
		var store lock.Store = c
		if sc.store.watch {
			store = watchingConn{c}
		}
		client, err := lock.New(store, lock.Config{Fair: sc.fair, Runtime: fakeRuntime{start}})
		if err != nil {
			t.Fatal(err)
		}
		return client, c
	}

	bystander, _ := connect(&meter{})
	unrelated, err := bystander.Acquire(ctx, "unrelated")
	if err != nil {
		t.Fatal(err)
	}
	clients := make([]*lock.Client, sc.clients)
	for i := range clients {
		clients[i], _ = connect(load)
	}
	doomed, doomedConn := connect(load)
	doomedCtx, kill := context.WithCancel(ctx)
	defer kill()
	if sc.crashAt > 0 {
		time.AfterFunc(sc.crashAt, func() { doomedConn.dead.Store(true); kill() })
	}

	l := &ledger{locks: map[string]*section{}, faults: map[string][]string{}}
	rng := rand.New(rand.NewPCG(1, 2))
	var wg sync.WaitGroup
	for _, g := range sc.groups {
		zipf := rand.NewZipf(rng, 1.1, 1, uint64(max(g.names, 1)-1))
		for i := range g.calls {
			c := call{group: g, name: fmt.Sprint("lock-", zipf.Uint64()), mode: lock.Exclusive, throttled: sc.store.throttle}
			if rng.Float64() < g.readers {
				c.mode = lock.Shared
			}
			if len(g.styles) > 0 {
				c.style = g.styles[rng.IntN(len(g.styles))]
			}
			life, client := ctx, clients[i%len(clients)]
			if g.doomed {
				life, client = doomedCtx, doomed
			}
			at := g.from + time.Duration(rng.Float64()*float64(g.over))
			wg.Go(func() {
				if sleep(life, at) == nil {
					c.run(life, client, l)
				}
			})
		}
	}
	wg.Wait()
	drained := max(0, time.Since(start)-lastArrival)
	if ctx.Err() != nil {
		t.Error(context.Cause(ctx))
	}

	// Once the callers are gone and have been cleaned up after, the store is left in peace.
	doomed.Close(bg) // fails if it has crashed
	time.Sleep(ttl)
	settled := load.requests.Load()
	time.Sleep(ttl)
	if n := load.requests.Load() - settled; n > 0 {
		t.Errorf("%d requests more than a ttl after the last call", n)
	}
	if !unrelated.Valid() {
		t.Errorf("the bystander lost its lease: %v", context.Cause(unrelated.Context()))
	}
	for _, c := range append(clients, bystander) {
		wg.Go(func() {
			if err := c.Close(bg); err != nil {
				l.fault("Close failed", err)
			}
		})
	}
	wg.Wait()
	keys, _ := srv.mem.List(bg, "")
	keys = slices.DeleteFunc(keys, func(k string) bool { return !lock.IsAuxiliary(k) })
	if len(keys) > 0 && sc.crashAt == 0 {
		t.Errorf("%d keys besides the records remain after Close, such as %q", len(keys), keys[0])
	}
	time.Sleep(srv.peak + ttl) // let abandoned requests end

	for kind, list := range l.faults {
		t.Errorf("%s: %d times, first: %s", kind, len(list), list[0])
	}
	perCall := float64(load.requests.Load()) / float64(calls)
	if perCall > maxPerCall {
		t.Errorf("%.1f requests per call, want at most %d", perCall, maxPerCall)
	}
	if n := l.lucky + l.gaveUp; float64(l.lucky) < sc.served*float64(n) {
		t.Errorf("%d of %d impatient calls were granted, want %.0f%%", l.lucky, n, 100*sc.served)
	}
	slices.Sort(l.waits)
	wait := func(percent int) time.Duration {
		if len(l.waits) == 0 {
			return 0
		}
		return l.waits[(len(l.waits)-1)*percent/100].Round(ms)
	}
	t.Logf("calls=%d granted=%d gave-up=%d requests/call=%.1f throttled=%d peak-queue=%v wait-p50=%v p99=%v max=%v drained=%v leftover=%d",
		calls, len(l.waits), l.gaveUp, perCall, srv.rejected, srv.peak.Round(ms), wait(50), wait(99), wait(100), drained.Round(ms), len(keys))
}

type call struct {
	group
	name      string
	mode      lock.Mode
	style     style
	throttled bool
}

// run makes the call and judges its outcome. The context life ends with the caller's process.
func (c call) run(life context.Context, client *lock.Client, l *ledger) {
	ctx, do, opts := life, client.Do, []lock.Option{lock.WithMode(c.mode)}
	var bound time.Duration
	var documented []error
	switch c.style {
	case timeout:
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(life, c.limit)
		defer cancel()
		bound, documented = c.limit, []error{context.DeadlineExceeded}
	case waitLimit:
		opts = append(opts, lock.WithWaitLimit(c.limit))
		bound, documented = c.limit+ttl/6, []error{lock.ErrWaitLimit}
	case try:
		do, bound, documented = client.TryDo, ttl, []error{lock.ErrHeld, lock.ErrContended}
		if c.throttled {
			documented = append(documented, lock.ErrUnreachable)
		}
	}

	start, waited, granted := time.Now(), time.Duration(0), false
	work := func(_ context.Context, lease *lock.Lease) error {
		waited, granted = time.Since(start), true
		defer l.enter(lease)()
		if sleep(life, c.hold) == nil && !lease.Valid() {
			l.fault("a running holder lost its lease", lease.Name())
		}
		return nil
	}
	var err error
	if c.permits == 0 {
		err = do(ctx, c.name, work, opts...)
	} else {
		var permits []string
		for i := range c.permits {
			permits = append(permits, fmt.Sprint("permit-", i))
		}
		var lease *lock.Lease
		if lease, err = client.AcquireAny(ctx, permits, opts...); err == nil {
			err = errors.Join(work(ctx, lease), lease.Release(life))
		}
	}
	if c.doomed {
		return
	}
	if !granted {
		waited = time.Since(start)
	}
	l.count(c.style, granted, waited)
	expected := slices.ContainsFunc(documented, func(e error) bool { return errors.Is(err, e) })
	switch {
	case !granted && c.style == patient:
		l.fault("a patient caller was not granted", err)
	case life.Err() != nil: // the scenario was stopped, which is reported once
	case !granted && !expected:
		l.fault("undocumented error", err)
	case granted && err != nil && !(c.style == timeout && expected): // a timeout may fall into the release
		l.fault("a granted call failed", err)
	}
	if c.style != patient && waited > bound+slack {
		l.fault("an impatient caller returned late", fmt.Sprintf("after %v, limit %v: %v", waited, bound, err))
	}
}

// A ledger records who is inside each lock, and how the calls ended.
type ledger struct {
	mu            sync.Mutex
	locks         map[string]*section
	faults        map[string][]string
	waits         []time.Duration // of granted calls
	lucky, gaveUp int             // impatient calls that were granted, and that were not
}

type section struct {
	holders, writers   int
	token, writerToken uint64 // the greatest so far
}

func (l *ledger) enter(lease *lock.Lease) (leave func()) {
	name, token := lease.Name(), lease.Token()
	l.mu.Lock()
	s := cmp.Or(l.locks[name], &section{})
	l.locks[name] = s
	writer, overlap, stale := 0, s.writers > 0, token <= s.writerToken
	if lease.Mode() == lock.Exclusive {
		writer, overlap, stale = 1, s.holders > 0, token <= s.token
		s.writerToken = token
	}
	s.holders, s.writers, s.token = s.holders+1, s.writers+writer, max(s.token, token)
	l.mu.Unlock()
	if overlap {
		l.fault("a writer overlapped with another holder", name)
	}
	if stale {
		l.fault("a token did not increase", name)
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		s.holders, s.writers = s.holders-1, s.writers-writer
	}
}

func (l *ledger) count(s style, granted bool, waited time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if granted {
		l.waits = append(l.waits, waited)
	}
	if s != patient && granted {
		l.lucky++
	} else if s != patient {
		l.gaveUp++
	}
}

func (l *ledger) fault(kind string, detail any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.faults[kind] = append(l.faults[kind], fmt.Sprint(detail))
}

// A profile describes a store.
type profile struct {
	rate                 int  // requests served per second
	throttle             bool // reject what would queue for over 100 ms; otherwise the queue has no limit
	watch, scan, current bool // Watch, Scan, ConflictReturnsCurrent
}

// A server serves the requests of all connections from one queue.
type server struct {
	profile
	mem      *memory.Store
	mu       sync.Mutex
	free     time.Time     // when the queue is empty
	peak     time.Duration // longest time in the queue
	rejected int
}

// admit returns how long a new request takes, unless it is throttled.
func (s *server) admit() (time.Duration, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	queue := max(0, time.Until(s.free))
	if s.throttle && queue > 100*ms {
		s.rejected++
		return 0, false
	}
	d := queue + sec/time.Duration(s.rate)
	s.free, s.peak = time.Now().Add(d), max(s.peak, queue)
	return d, true
}

// A meter counts requests. Its fuse keeps a storm from using up the test's CPU time.
type meter struct {
	requests atomic.Int64
	fuse     int64
	blow     func()
}

// A conn is one process's connection to the server.
type conn struct {
	*server
	*meter
	dead atomic.Bool
}

var errDead = errors.New("connection lost")

// hop is the latency of one direction.
func hop() time.Duration { return ms + rand.N(2*ms) }

// send makes a round trip. A request that has been sent is served even if its caller has left.
func send[T any](ctx context.Context, c *conn, op func(context.Context) (T, error)) (T, error) {
	var zero, v T
	if ctx.Err() != nil {
		return zero, lock.CauseOf(ctx)
	}
	if c.dead.Load() {
		return zero, errDead
	}
	if c.requests.Add(1) == c.fuse {
		c.blow()
	}
	reply := make(chan error, 1)
	go func() {
		time.Sleep(hop())
		err := lock.ErrUnavailable
		if d, ok := c.admit(); ok {
			time.Sleep(d)
			v, err = op(context.Background())
		}
		if !c.current && errors.Is(err, lock.ErrConflict) {
			err = lock.ErrConflict
		}
		time.Sleep(hop())
		reply <- err
	}()
	select {
	case <-ctx.Done():
		return zero, lock.CauseOf(ctx)
	case err := <-reply:
		return v, err
	}
}

func (c *conn) Capabilities() lock.Capabilities {
	return lock.Capabilities{Watch: c.watch, ConflictReturnsCurrent: c.current, RevisionOrder: c.watch}
}

func (c *conn) Get(ctx context.Context, key string) (lock.Record, error) {
	return send(ctx, c, func(ctx context.Context) (lock.Record, error) { return c.mem.Get(ctx, key) })
}

func (c *conn) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	value = slices.Clone(value)
	return send(ctx, c, func(ctx context.Context) (lock.Revision, error) { return c.mem.CompareAndSwap(ctx, key, old, value) })
}

func (c *conn) Delete(ctx context.Context, key string, old lock.Revision) error {
	_, err := send(ctx, c, func(ctx context.Context) (any, error) { return nil, c.mem.Delete(ctx, key, old) })
	return err
}

func (c *conn) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	if err := c.CanScan(); err != nil {
		return nil, err
	}
	return send(ctx, c, func(ctx context.Context) (map[string]lock.Record, error) { return c.mem.Scan(ctx, dir) })
}

func (c *conn) CanScan() error {
	if !c.scan {
		return fmt.Errorf("this store cannot scan: %w", lock.ErrRefused)
	}
	return nil
}

type watchingConn struct{ *conn }

// Wait costs one request to set up the watch. Its event only crosses the network.
func (c watchingConn) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	if _, err := send(ctx, c.conn, func(context.Context) (any, error) { return nil, nil }); err != nil {
		return lock.Record{}, err
	}
	record, err := c.mem.Wait(ctx, key, after)
	if sleep(ctx, hop()) != nil {
		return lock.Record{}, lock.CauseOf(ctx)
	}
	return record, err
}

// fakeRuntime is a lock.Runtime on package time, and so on the clock of synctest.
type fakeRuntime struct{ zero time.Time }

func (r fakeRuntime) Now() time.Duration                             { return time.Hour + time.Since(r.zero) }
func (fakeRuntime) Uint64() uint64                                   { return rand.Uint64() }
func (fakeRuntime) Sleep(ctx context.Context, d time.Duration) error { return sleep(ctx, d) }

func (fakeRuntime) Go(f func()) (join func()) {
	var wg sync.WaitGroup
	wg.Go(f)
	return wg.Wait
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return context.Cause(ctx)
}
