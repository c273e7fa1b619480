package lock_test

// These tests make cost a property. A crowd of clients uses one lock in the simulator, on a store with a
// limited capacity. A run fails if its calls cost too many requests, if it does not end in time, or if
// the holder of another lock loses its lease. With -v, each run prints its figures.

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	slowtest "github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/lock/election"
	"github.com/lockproof/lockproof/sim"
)

// maxCost is the most requests that a call may cost on average, for each lock that it names. That includes
// its release, its housekeeping, its watches, and the requests that the store rejects.
const maxCost = 60

// A crowd is a way in which many clients use the lock "k". Each client makes one call.
type crowd struct {
	name string
	// call is what client i does. An error fails the run.
	call func(m *member, i int) error
	// locks is the number of locks that a call names, if that is more than one.
	locks int
}

// job is how long a client holds the lock, unless its crowd says otherwise.
const job = 10 * ms

var crowds = []crowd{
	{name: "exclusive", call: func(m *member, _ int) error { return m.do(lock.Exclusive, job) }},
	{name: "shared", call: func(m *member, _ int) error { return m.do(lock.Shared, job) }},
	{name: "mixed", call: func(m *member, i int) error { return m.do(modes[i%2], job) }},
	{name: "tries", call: triesAfterReaders},
	{name: "semaphore", call: oneOfFour, locks: 4},
	{name: "election", call: leadOnce},
	{name: "impatient", call: impatientAmongReaders},
	{name: "straggler", call: behindStraggler},
	{name: "crash", call: halfDiesWaiting},
}

// triesAfterReaders lets a quarter of the clients read and leave. Then the others try at once to write.
func triesAfterReaders(m *member, i int) error {
	if i%4 == 0 {
		return m.do(lock.Shared, job)
	}
	m.sleep(10 * time.Second)
	err := m.do(lock.Exclusive, job, lock.WithWaitLimit(0))
	if m.throttled() { // a try gives up if a request is rejected four times
		err = allowing(lock.ErrUnreachable, err)
	}
	return allowing(lock.ErrHeld, err)
}

func oneOfFour(m *member, _ int) error {
	l, err := m.client.AcquireAny(context.Background(), permits(4))
	if err != nil {
		return err
	}
	m.sleep(job)
	return l.Release(context.Background())
}

func leadOnce(m *member, _ int) error {
	e, err := election.New(m.node.Store(), "k", election.Config{Lock: m.cfg})
	if err != nil {
		return err
	}
	term, err := e.Campaign(context.Background())
	if err != nil {
		return err
	}
	return errors.Join(m.use(lock.Exclusive, job), term.Resign(context.Background()), e.Close(context.Background()))
}

// impatientAmongReaders lets half of the clients read for 20 s. Meanwhile the others arrive one by one,
// to write, and give up after 0 to 300 ms.
func impatientAmongReaders(m *member, i int) error {
	if i%2 == 0 {
		return m.do(lock.Shared, 20*time.Second)
	}
	m.sleep(5*time.Second + 10*time.Second*time.Duration(i)/time.Duration(m.clients))
	return allowing(lock.ErrWaitLimit, m.do(lock.Exclusive, job, lock.WithWaitLimit(time.Duration(i/2%4)*100*ms)))
}

// behindStraggler lets half of the clients read together and leave, except for one in the middle of the
// list. Then the others ask at once to write, and every other one has a wait limit.
func behindStraggler(m *member, i int) error {
	switch arrival := 4 * time.Second * time.Duration(i) / time.Duration(m.clients); {
	case i == m.clients/4:
		m.sleep(arrival)
		return m.do(lock.Shared, 8*time.Second)
	case i < m.clients/2:
		m.sleep(arrival)
		return m.do(lock.Shared, 4*time.Second-arrival)
	}
	m.sleep(7 * time.Second)
	if i%2 == 0 {
		return m.do(lock.Exclusive, job, lock.WithWaitLimit(time.Minute))
	}
	return m.do(lock.Exclusive, job)
}

// halfDiesWaiting lets the clients queue up behind a holder. Every other one crashes before its release.
func halfDiesWaiting(m *member, i int) error {
	if i == 0 {
		return m.do(lock.Exclusive, 4*time.Second)
	}
	m.sleep(100 * ms)
	if i%2 == 1 {
		m.node.World().At(3*time.Second, func() { m.node.Crash(time.Hour) })
	}
	return m.do(lock.Exclusive, job)
}

// allowing returns err, unless it matches allowed.
func allowing(allowed, err error) error {
	if errors.Is(err, allowed) {
		return nil
	}
	return err
}

// eachSetting runs f with and without a watch and Config.Fair, on two stores that serve ten requests a
// second for each client. One makes further requests wait, and the other rejects them.
func eachSetting(t *testing.T, clients int, f func(t *testing.T, store sim.StoreConfig, fair bool)) {
	rate := 10 * clients
	for _, store := range []struct {
		name string
		sim.StoreConfig
	}{
		{"queue", sim.StoreConfig{ServiceTime: time.Second / time.Duration(rate)}},
		{"throttle", sim.StoreConfig{MaxRate: rate, ConflictReturnsCurrent: true}},
	} {
		for _, fair := range []bool{false, true} {
			for _, watch := range []bool{true, false} {
				store.Watch = watch
				t.Run(fmt.Sprintf("%s,fair=%t,watch=%t", store.name, fair, watch), func(t *testing.T) { f(t, store.StoreConfig, fair) })
			}
		}
	}
}

func TestCostOfCrowd(t *testing.T) {
	t.Parallel()
	for _, clients := range []int{32, 128, 512} {
		for _, c := range crowds {
			t.Run(fmt.Sprint(clients, "/", c.name), func(t *testing.T) {
				if clients > 32 {
					slowtest.Simulation(t)
				}
				limit := 6 * lock.Config{}.WithDefaults().TTL // dead waiters alone may cost two
				eachSetting(t, clients, func(t *testing.T, store sim.StoreConfig, fair bool) { c.run(t, clients, store, fair, limit) })
			})
		}
	}
}

// Five jobs arrive each second, for 20 s, and one of the first takes 3 s. The last must not find a backlog.
func TestCostOfBacklog(t *testing.T) {
	t.Parallel()
	const jobs, every = 100, 200 * ms
	steady := crowd{call: func(m *member, i int) error {
		m.sleep(time.Duration(i) * every)
		if i == 10 {
			return m.do(lock.Exclusive, 3*time.Second)
		}
		return m.do(lock.Exclusive, job)
	}}
	eachSetting(t, jobs, func(t *testing.T, store sim.StoreConfig, fair bool) { steady.run(t, jobs, store, fair, jobs*every) })
}

// A crowdRun is the state of one run.
type crowdRun struct {
	t                *testing.T
	clients          int
	ended            int // calls that have returned, or whose process has crashed
	readers, writers int // that use the lock now
}

// A member is one client of a crowd.
type member struct {
	*crowdRun
	node   *sim.Node
	cfg    lock.Config
	client *lock.Client
}

func (m *member) sleep(d time.Duration) { _ = m.node.Runtime().Sleep(context.Background(), d) }

// throttled reports whether the store has rejected any request.
func (m *member) throttled() bool { return m.node.World().Counters().Throttled > 0 }

// close closes the client. Close gives up if the store rejects its requests for a sixth of the ttl.
func (m *member) close() error {
	if err := m.client.Close(context.Background()); !m.throttled() {
		return err
	}
	return nil
}

// do holds the lock for d.
func (m *member) do(mode lock.Mode, d time.Duration, opts ...lock.Option) error {
	use := func(context.Context, *lock.Lease) error { return m.use(mode, d) }
	return m.client.Do(context.Background(), "k", use, append(opts, lock.WithMode(mode))...)
}

// use is the work under the lock. It fails if a writer does not have the lock to itself.
func (m *member) use(mode lock.Mode, d time.Duration) error {
	users := map[lock.Mode]*int{lock.Shared: &m.readers, lock.Exclusive: &m.writers}[mode]
	*users++
	defer func() { *users-- }()
	if m.writers > 0 && m.writers+m.readers > 1 {
		return fmt.Errorf("%d writers and %d readers hold the lock", m.writers, m.readers)
	}
	m.sleep(d)
	return nil
}

// start runs f in a process of its own, with a client that has the default settings.
func (r *crowdRun) start(node *sim.Node, fair bool, f func(*member) error) {
	wall := func() time.Time { return time.Unix(0, 0).Add(node.Wall()) }
	m := &member{crowdRun: r, node: node, cfg: lock.Config{Fair: fair, Runtime: node.Runtime(), WallClock: wall}}
	var err error
	if m.client, err = lock.New(node.Store(), m.cfg); err != nil {
		r.t.Fatal(err)
	}
	node.Go(func() {
		if err := f(m); err != nil && !r.t.Failed() {
			r.t.Errorf("%s at %s: %v", node, node.World().Now(), err)
		}
	})
}

// run plays the crowd, and checks its cost. All calls must have ended within limit.
func (c crowd) run(t *testing.T, clients int, store sim.StoreConfig, fair bool, limit time.Duration) {
	latency := sim.LatencyConfig{Min: 2 * ms, Max: 3 * ms}
	w, err := sim.New(sim.Config{Chooser: sim.NewRandom(crowdSeed(t)), Clients: clients + 1, Latency: latency, Store: store})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	r := &crowdRun{t: t, clients: clients}
	var bystander *lock.Lease
	r.start(w.Node(clients), false, func(m *member) (err error) {
		bystander, err = m.client.Acquire(context.Background(), "other")
		for i := range clients {
			w.Node(i).OnCrash(r.end(w))
			r.start(w.Node(i), fair, func(m *member) error {
				err := errors.Join(c.call(m, i), m.close())
				r.end(w)()
				return err
			})
		}
		return err
	})
	// A run that has cost too much ends at once, since a storm is slow to simulate.
	budget := uint64(maxCost * clients * max(1, c.locks))
	for r.ended < clients && w.Now() < limit && w.Counters().StoreOps <= budget {
		if err := w.Run(min(limit, w.Now()+100*ms)); err != nil {
			t.Fatal(err)
		}
	}
	requests := w.Counters().StoreOps
	t.Logf("%d of %d calls ended in %.1f s, for %d requests each", r.ended, clients, w.Now().Seconds(), requests/uint64(max(1, r.ended)))
	switch {
	case requests > budget:
		t.Errorf("more than %d requests for each call", budget/uint64(clients))
	case r.ended < clients:
		t.Errorf("%d calls are left after %s", clients-r.ended, limit)
	}
	if !bystander.Valid() {
		t.Errorf("the holder of another lock: %v", context.Cause(bystander.Context()))
	}
}

// end returns a function that counts the end of a call, and stops w after the last.
func (r *crowdRun) end(w *sim.World) func() {
	return func() {
		r.ended++
		if r.ended == r.clients {
			w.Stop()
		}
	}
}

// crowdSeed returns $LOCKPROOF_SEED, or else a random seed. If the test fails, it says which.
func crowdSeed(t *testing.T) uint64 {
	seed, err := strconv.ParseUint(os.Getenv("LOCKPROOF_SEED"), 10, 64)
	if err != nil {
		seed = rand.Uint64()
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("to repeat this run, set LOCKPROOF_SEED=%d", seed)
		}
	})
	return seed
}
