package live

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/wire"
)

// rig is a complete set of targets that records what is done to it.
type rig struct {
	clock   *Clock
	targets Targets
	log     []string // client crashes
	server  []string // server operations
}

// newRig may be called inside of a bubble with proxies made outside of it.
func newRig(proxies ...*Proxy) *rig {
	start := time.Now()
	base := func() time.Duration { return time.Since(start) }
	r := &rig{clock: NewClock(base, ClockConfig{})}
	var mu sync.Mutex
	note := func(log *[]string, what string) {
		mu.Lock()
		defer mu.Unlock()
		*log = append(*log, base().String()+" "+what)
	}
	for range 2 {
		c := Client{
			Clock:   NewClock(base, ClockConfig{}),
			Store:   NewStoreFaults("c", seeded()),
			Crash:   func() { note(&r.log, "crash") },
			Restart: func() { note(&r.log, "restart") },
		}
		if n := len(r.targets.Clients); n < len(proxies) {
			c.Proxies = proxies[n : n+1]
		}
		r.targets.Clients = append(r.targets.Clients, c)
	}
	slowly := func(what string) func() error {
		return func() error {
			note(&r.server, what)
			time.Sleep(100 * time.Millisecond)
			return nil
		}
	}
	r.targets.Server = &Server{
		Stop:  slowly("stop"),
		Start: slowly("start"),
		Failover: func() (func() error, error) {
			note(&r.server, "failover")
			return slowly("restore"), nil
		},
	}
	return r
}

func plan(t *testing.T, text string) fault.Plan {
	t.Helper()
	p, err := fault.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// run injects each fault of a plan at its time, concurrently.
func (r *rig) run(t *testing.T, p fault.Plan) {
	var all sync.WaitGroup
	for _, f := range p {
		all.Go(func() {
			time.Sleep(f.Start)
			defer start(t, r.targets, f.String())()
			time.Sleep(f.End() - r.clock.True())
		})
	}
	all.Wait()
}

func TestInjectClientFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig()
		c0, c1 := r.targets.Clients[0], r.targets.Clients[1]
		p := plan(t, `
			0s  +10s clock-rate c0 1000000ppm
			1s  +4s  clock-offset c0 1h
			2s       clock-jump c0 -10s
			4s  +2s  crash c1
			8s  +0s  crash c0`)
		check := func(at time.Duration, wall time.Duration) {
			time.Sleep(at - r.clock.True())
			synctest.Wait()
			if got := c0.Clock.(*Clock).Wall(); got != wall {
				t.Errorf("at %s c0's wall clock is %s, want %s", at, got, wall)
			}
		}
		join := NewRuntime(r.clock).Go(func() { r.run(t, p) })
		half := time.Second / 2
		check(half, 2*half)
		check(3*half, 3*time.Second+time.Hour)
		check(5*half, 5*time.Second+time.Hour-10*time.Second)
		check(7*half, 7*time.Second+time.Hour-10*time.Second)
		check(11*half, 11*time.Second-10*time.Second)
		check(15*half, 15*time.Second-10*time.Second)
		join()
		if r.clock.True() != 10*time.Second || c0.Clock.(*Clock).Now() != 20*time.Second || c1.Clock.(*Clock).Now() != 10*time.Second {
			t.Errorf("ended at %s, c0 %s, c1 %s", r.clock.True(), c0.Clock.(*Clock).Now(), c1.Clock.(*Clock).Now())
		}
		if diff := cmp.Diff([]string{"4s crash", "6s restart", "8s crash", "8s restart"}, r.log); diff != "" {
			t.Error(diff)
		}
	})
}

func TestInjectNetworkFaults(t *testing.T) {
	proxy, other := newProxy(t, "127.0.0.1:1"), newProxy(t, "127.0.0.1:1")
	synctest.Test(t, func(t *testing.T) {
		r := newRig(proxy, other)
		p := plan(t, `
			0s +10s latency c0 80ms
			1s +2s  jitter c0 5ms
			2s +5s  partition c0
			3s +5s  partition-requests c0
			4s +5s  partition-replies c0
			5s +2s  hold c0
			5s +5s  store-down store`)
		join := NewRuntime(r.clock).Go(func() { r.run(t, p) })
		for _, c := range []struct {
			requests, replies lane
			holds, other      int
		}{
			{lane{latency: 80e6, jitter: 0, partitions: 0}, lane{latency: 80e6, jitter: 0, partitions: 0}, 0, 0},
			{lane{latency: 80e6, jitter: 5e6, partitions: 0}, lane{latency: 80e6, jitter: 5e6, partitions: 0}, 0, 0},
			{lane{latency: 80e6, jitter: 5e6, partitions: 1}, lane{latency: 80e6, jitter: 5e6, partitions: 1}, 0, 0},
			{lane{latency: 80e6, jitter: 0, partitions: 2}, lane{latency: 80e6, jitter: 0, partitions: 1}, 0, 0},
			{lane{latency: 80e6, jitter: 0, partitions: 2}, lane{latency: 80e6, jitter: 0, partitions: 2}, 0, 0},
			{lane{latency: 80e6, jitter: 0, partitions: 3}, lane{latency: 80e6, jitter: 0, partitions: 3}, 1, 1},
			{lane{latency: 80e6, jitter: 0, partitions: 3}, lane{latency: 80e6, jitter: 0, partitions: 3}, 1, 1},
			{lane{latency: 80e6, jitter: 0, partitions: 2}, lane{latency: 80e6, jitter: 0, partitions: 2}, 0, 1},
			{lane{latency: 80e6, jitter: 0, partitions: 1}, lane{latency: 80e6, jitter: 0, partitions: 2}, 0, 1},
			{lane{latency: 80e6, jitter: 0, partitions: 1}, lane{latency: 80e6, jitter: 0, partitions: 1}, 0, 1},
			{lane{}, lane{}, 0, 0},
		} {
			time.Sleep(time.Second / 2)
			got, holds := activeFaults(proxy)
			others, _ := activeFaults(other)
			if got != [directions]lane{c.requests, c.replies} || holds != c.holds || others[Replies].partitions != c.other {
				t.Errorf("at %s: %+v, %d holds, other %+v", r.clock.True(), got, holds, others)
			}
			time.Sleep(time.Second / 2)
		}
		join()
		if len(r.server) != 0 {
			t.Errorf("the server was touched: %v", r.server)
		}
	})
}

func TestCheckRefusesWhatTargetsLack(t *testing.T) {
	bare := Targets{Clients: make([]Client, 1)}
	for _, e := range fault.Effects() {
		for _, f := range e.Forms() {
			if _, err := bare.Inject(f, func() { t.Errorf("%s fired", f) }); !errors.Is(err, errors.ErrUnsupported) {
				t.Errorf("%s: %v", f, err)
			}
		}
	}
	n := newNetwork(t)
	for _, line := range []string{
		"latency c0 5ms writes", "lose-reply c0 lock every", "refuse store 5%", "duplicate-request c0 5%",
	} {
		if err := n.targets.Check(plan(t, line)[0]); !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestServerFaultsOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig()
		r.targets.Server.LoseWrites, r.targets.Server.Replace = r.targets.Server.Failover, r.targets.Server.Failover
		r.targets.Server.Lag = func(d time.Duration) error {
			r.server = append(r.server, "lag "+d.String())
			return nil
		}
		r.run(t, plan(t, `
			1s    +2s store-restart store
			1.05s +0s crash c0
			2s    +3s store-down store
			6s    +2s store-failover store
			7s    +2s store-failover store
			7s    +1s store-replace store
			10s   +2s replica-lag store 1s
			11s   +2s replica-lag store 2s
			14s       lost-write store`))
		const want = "1.05s crash, 1.05s restart, 1s stop, 5s start, 6s failover, 9s restore, lag 1s, lag 3s, lag 2s, lag 0s, 14s failover, 14s restore"
		if got := strings.Join(append(r.log, r.server...), ", "); got != want {
			t.Error(got)
		}
	})
}

func TestEndReportsServerError(t *testing.T) {
	r, broken := newRig(), errors.New("the disk is full")
	r.targets.Server.Start = func() error { return broken }
	end, err := r.targets.Inject(plan(t, "store-restart store")[0], nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := end(); !errors.Is(err, broken) || !strings.Contains(err.Error(), "store-restart") {
		t.Error(err)
	}
}

func TestInjectAtEveryRequestOfClass(t *testing.T) {
	n := newNetwork(t)
	n.targets.Classify = func(r wire.Request) fault.Class {
		return map[string]fault.Class{"SET": fault.LockRequests, "GET": fault.WorkRequests}[r.Op]
	}
	c := n.connect(0)
	defer start(t, n.targets, "error-reply c0 lock every")()
	for range 2 {
		c.command("SET a")
		if got := c.next(testTimeout); !strings.HasPrefix(got, "-") {
			t.Fatalf("the client received %q, want an error", got)
		}
		n.works(0, c)
	}
}

func TestDisconnect(t *testing.T) {
	n := newNetwork(t)
	c := n.connect(0)
	end := start(t, n.targets, "disconnect c0")
	c.expect("end: reset")
	n.servers[0].expect(t, "end: reset")
	end()
	n.connect(0)
}
