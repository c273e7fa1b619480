package bench

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
)

// measureSimulated is MeasurePeers for peers in the simulator. Each round of each peer is a world of its
// own. The n-th round has the same seed for all peers, so the result is the same every time.
func measureSimulated(ctx context.Context, s *PeerServer, c PeersConfig) ([]Cell, error) {
	var cells []Cell
	measure := func(name string, of func(context.Context, Peer, PeersConfig) peerResult) error {
		r := &peersRun{c: c, s: s, measure: name}
		for _, p := range s.Peers {
			c.Progress(s.Name + " " + name + ": " + p.Name)
			r.results = append(r.results, of(ctx, p, c))
			if ctx.Err() != nil {
				return fmt.Errorf("%s: %s: %w", s.Name, name, context.Cause(ctx))
			}
		}
		cells = append(cells, r.cells()...)
		return nil
	}
	if err := measure("uncontended", simUncontended); err != nil {
		return cells, err
	}
	for _, n := range c.Clients {
		err := measure("handoff/clients="+strconv.Itoa(n), func(ctx context.Context, p Peer, c PeersConfig) peerResult {
			return simHandOffs(ctx, p, c, n)
		})
		if err != nil {
			return cells, err
		}
	}
	return cells, measure("failover", simFailovers)
}

// simWorld is a world with clients of one peer.
type simWorld struct {
	*predictWorld
	p        Peer
	settings subjects.Settings
	stores   []*countingStore
	over     bool
}

func newSimWorld(p Peer, clients, round int) (*simWorld, error) {
	s := WithDefaults(p.Settings)
	store := sim.StoreConfig{Watch: p.sim.watch, Expire: p.sim.subject.Expire}
	if p.sim.subject.BucketTTL {
		store.BucketTTL = s.TTL
	}
	w, err := sim.New(sim.Config{Chooser: sim.NewRandom(uint64(round)), Clients: clients, Latency: defaultLatency(), Store: store})
	if err != nil {
		return nil, err
	}
	return &simWorld{predictWorld: &predictWorld{World: w}, p: p, settings: s}, nil
}

// client runs f in a process with a client of the peer.
func (w *simWorld) client(i int, f func(subjects.Locker, *countingStore) error) {
	n := w.Node(i)
	store := &countingStore{RawStore: n.Store()}
	w.stores = append(w.stores, store)
	n.Go(func() {
		locker, err := w.p.sim.subject.New(subjects.Env{
			Client: i, Owner: n.String(), Store: store, Runtime: n.Runtime(), Monotonic: n.Monotonic, Wall: n.Wall,
			Settings: w.settings, Observe: nopObserver{},
		})
		if err == nil {
			err = f(locker, store)
		}
		if err != nil {
			w.fail(err)
		}
	})
}

// finish runs the world until a client says that it is over, for at most d.
func (w *simWorld) finish(ctx context.Context, d time.Duration) error {
	err := w.run(ctx, d, func() bool { return w.over })
	if err == nil && !w.over {
		return fmt.Errorf("not finished within %s", d)
	}
	return err
}

func (w *simWorld) end() {
	w.over = true
	w.Stop()
}

// upTo draws a duration up to d.
func (w *simWorld) upTo(d time.Duration) time.Duration {
	return time.Duration(w.Choose("bench/time", uint64(d)+1))
}

func (w *simWorld) sleep(i int, d time.Duration) {
	_ = w.Node(i).Runtime().Sleep(context.Background(), d) // it ends with the world alone
}

// acquire waits for the lock. Some locks give up after a while, or if another client was faster, and
// are asked again, as their users do.
func (w *simWorld) acquire(i int, locker subjects.Locker) (subjects.Lease, error) {
	for {
		l, err := locker.Acquire(context.Background(), predictKey, noOptions)
		if err == nil || errors.Is(err, lock.ErrRefused) {
			return l, err
		}
		w.sleep(i, time.Millisecond)
	}
}

func (w *simWorld) requests() int64 {
	var n int64
	for _, s := range w.stores {
		n += s.counts().Requests
	}
	return n
}

func requestsMetric(name string, requests int64, times int) Metric {
	return Metric{Name: name, Unit: "requests", Value: float64(requests) / float64(max(1, times)), Better: LowerIsBetter}
}

// simHold is how long a free lock is held that is taken. What a lock begins in the
// background after a grant has ended by then.
const simHold = 20 * time.Millisecond

// simUncontended has one client take and give back a free lock. The first time does not count.
func simUncontended(ctx context.Context, p Peer, c PeersConfig) (res peerResult) {
	var acquires, both []float64
	var taking, giving int64
	for round := range c.Rounds {
		w, err := newSimWorld(p, 1, round)
		if err != nil {
			return peerResult{err: err}
		}
		var took, sums []time.Duration
		w.client(0, func(locker subjects.Locker, store *countingStore) error {
			for i := range 1 + c.Operations {
				used, start := store.counts().Requests, w.Now()
				l, err := w.acquire(0, locker)
				if err != nil {
					return err
				}
				acquired, granted := w.Now()-start, store.counts().Requests
				w.sleep(0, simHold)
				held, releasing := store.counts().Requests, w.Now()
				if err := l.Release(context.Background()); err != nil {
					return fmt.Errorf("release: %w", err)
				}
				if i > 0 {
					took, sums = append(took, acquired), append(sums, acquired+w.Now()-releasing)
					taking, giving = taking+granted-used, giving+store.counts().Requests-held
				}
			}
			w.end()
			return nil
		})
		err = w.finish(ctx, time.Hour)
		w.close()
		if err != nil {
			return peerResult{err: err}
		}
		acquires, both = append(acquires, MedianDuration(took)), append(both, MedianDuration(sums))
		res.times = append(res.times, took...)
	}
	res.series = []series{
		{name: "acquire", unit: "ns", samples: acquires, compared: true},
		{name: "acquire+release", unit: "ns", samples: both, compared: true},
	}
	n := len(res.times)
	res.extra = []Metric{requestsMetric("requests/acquire", taking, n), requestsMetric("requests/acquire+release", taking+giving, n)}
	return res
}

// simContest is a world whose clients pass one lock around.
type simContest struct {
	*simWorld
	board    lockTracker
	waiting  []sim.Signal // of those who released, for the next grant
	wanted   int
	settling int // hand-offs that do not count: until each client can have had the lock
	grants   int
	overlaps int64
	handOffs []time.Duration
	asked    int64 // before the first hand-off that counts
}

// simHandOffsTimes is how many times as many hand-offs are made as on a real server: they take no time.
const simHandOffsTimes = 5

// simHandOffs has n clients pass one lock around, as MeasurePeers does with those of a real server.
func simHandOffs(ctx context.Context, p Peer, c PeersConfig, n int) (res peerResult) {
	var rounds []float64
	var used, overlaps int64
	wanted := simHandOffsTimes * c.HandOffs
	for round := range c.Rounds {
		w, err := newSimWorld(p, n, round)
		if err != nil {
			return peerResult{err: err}
		}
		t := &simContest{simWorld: w, waiting: make([]sim.Signal, n), wanted: wanted, settling: n}
		for i := range n {
			w.client(i, func(locker subjects.Locker, _ *countingStore) error { return t.compete(i, locker) })
		}
		err = w.finish(ctx, time.Minute+2*time.Duration(n+wanted)*w.settings.TTL)
		used += w.requests() - t.asked
		w.close()
		overlaps += t.overlaps
		if err == nil && len(t.handOffs) == 0 {
			err = errNoWaiter
		}
		if err != nil {
			failed := peerResult{err: err}
			failed.overlapped(overlaps)
			return failed
		}
		rounds = append(rounds, MedianDuration(t.handOffs))
		res.times = append(res.times, t.handOffs...)
	}
	res.series = []series{{name: "handoff", unit: "ns", samples: rounds, compared: true, includesWait: true}}
	res.extra = []Metric{requestsMetric("requests/hand-off", used, len(res.times))}
	res.overlapped(overlaps)
	return res
}

// compete takes and releases the lock again and again. Who released asks again once another has the
// lock. Where clients poll, each asks at a moment of its own, and holds the lock until all others wait:
//
//	granted                 poll                  2 polls
//	   |---- others ask ------|------ release ------|
func (t *simContest) compete(i int, locker subjects.Locker) error {
	at := func() time.Time { return time.Unix(0, 0).Add(t.Now()) }
	hold, poll := holdTime(len(t.waiting)), t.p.Settings.PollEvery
	for t.sleep(i, time.Duration(i)*simHold); ; {
		t.sleep(i, t.upTo(poll))
		t.board.enter()
		l, err := t.acquire(i, locker)
		if err != nil {
			return err
		}
		t.granted(i, at())
		_ = t.Node(i).Runtime().Sleep(l.Lost(), hold/2+t.upTo(hold)+poll+t.upTo(poll)) // or until it is told of its loss
		next := t.board.releasing(i, at())
		_ = l.Release(context.Background()) // if that fails, the others wait for the end of the lease
		select {
		case <-next:
		default:
			if next != nil {
				t.Node(i).Await(&t.waiting[i], -1)
			}
		}
	}
}

// granted counts a grant, and ends the round with the last that is wanted.
func (t *simContest) granted(i int, at time.Time) {
	how, after := t.board.granted(i, at)
	for k := range t.waiting {
		t.waiting[k].Wake()
	}
	t.grants++
	switch {
	case how == overlapped:
		t.overlaps++
	case how == handedOff && t.settling > 0:
		t.settling--
		t.asked = t.requests()
	case how == handedOff:
		t.handOffs = append(t.handOffs, after)
	}
	if len(t.handOffs) == t.wanted || t.grants > overlapRounds*(t.wanted+len(t.waiting)) {
		t.end()
	}
}

// simFailovers kills a holder in each world, after one to two renewals, while another client waits. The
// moments are evenly spread over a renewal.
func simFailovers(ctx context.Context, p Peer, c PeersConfig) (res peerResult) {
	var ns, parts []float64
	for trial := range c.Failovers {
		w, err := newSimWorld(p, 2, trial)
		if err != nil {
			return peerResult{err: err}
		}
		took, err := w.failover(ctx, time.Duration(trial), time.Duration(c.Failovers))
		w.close()
		if err != nil {
			return peerResult{err: err}
		}
		res.times = append(res.times, took)
		ns, parts = append(ns, float64(took)), append(parts, float64(took)/float64(w.settings.TTL))
	}
	res.series = []series{{name: "failover", unit: "ns", samples: ns, compared: true}, {name: "failover/ttl", unit: "x", samples: parts}}
	res.extra = []Metric{slowestFailover(parts)}
	return res
}

// failover is the time from a death in the given part of a renewal to the next grant.
func (w *simWorld) failover(ctx context.Context, part, of time.Duration) (took time.Duration, err error) {
	var killed time.Duration
	renewal := w.settings.RenewEvery
	w.client(0, func(locker subjects.Locker, _ *countingStore) error {
		if _, err := w.acquire(0, locker); err != nil {
			return err
		}
		w.client(1, func(locker subjects.Locker, _ *countingStore) error {
			w.sleep(1, w.upTo(renewal/2))
			_, err := w.acquire(1, locker)
			if killed == 0 {
				return errors.New("the lock was granted while its holder was alive")
			}
			took = w.Now() - killed
			w.end()
			return err
		})
		w.sleep(0, renewal+(renewal*part+w.upTo(renewal))/of)
		killed = w.Now()
		w.Node(0).Crash(forever)
		w.sleep(0, forever)
		return nil
	})
	return took, w.finish(ctx, 10*w.settings.TTL)
}
