package election_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/lock/election"
	"github.com/lockproof/lockproof/sim"
)

func seeds() uint64 {
	if !slow.Enabled() || slow.Race {
		return 20
	}
	return slow.Size[uint64](20, 400)
}

// behavior configures the processes.
type behavior struct {
	// drain is the longest time for which work continues after its context has ended.
	drain time.Duration
	// returnsEarly makes the callback return before its work ends, although
	// ReleaseOnCancel is set.
	returnsEarly bool
	// mutation is a rule that the lock breaks (see reference.Mutate).
	mutation string
	// waits makes the callback always wait for its work.
	waits bool
	// noFaults disables faults.
	noFaults bool
}

type work struct {
	node  *sim.Node
	token uint64
	from  time.Duration
	to    time.Duration // 0 while it lasts
}

const (
	nodes     = 4
	faultsEnd = 2 * time.Minute   // all faults end
	runEnd    = faultsEnd + 6*ttl // the end of the run
)

// A simulation is a simulated world whose processes campaign in a loop. It records,
// in true time, when each of them works as the leader.
//
// Work lasts until it really stops, however late. The exception is a process that a
// fault pauses: its work ends with the lease, because nothing can make a paused
// process stop in time.
type simulation struct {
	w        *sim.World
	behavior behavior
	fair     bool
	stops    []bool // by node: a fault may stop the process
	working  []*work
	terms    []*work // all, in the order of their beginning
	leaders  map[uint64]string
	problem  string
	lost     int
}

// candidate is the process of one node.
func (c *simulation) candidate(n *sim.Node) {
	rt := n.Runtime()
	var store lock.Store = n.Store()
	cfg := election.Config{Lock: lock.Config{Owner: n.String(), TTL: ttl, Fair: c.fair, Runtime: rt}, Grace: grace}.WithDefaults()
	if c.behavior.mutation != "" {
		store, cfg.Lock = reference.Mutate(c.behavior.mutation, store, cfg.Lock)
	}
	background := !c.behavior.waits && c.w.Choose("background", 3) == 0 // the callback leaves its work to a task
	cfg.ReleaseOnCancel = !background || c.behavior.returnsEarly
	e, err := election.New(store, "scheduler", cfg)
	if err != nil {
		c.fail("%v", err)
		return
	}
	rt.Go(func() { c.observe(e) })
	for {
		ctx, cancel := context.WithCancel(context.Background())
		timeout := rt.Go(func() {
			_ = rt.Sleep(ctx, time.Duration(c.w.Choose("patience", uint64(3*ttl))))
			cancel()
		})
		err := e.Run(ctx, election.LeaderCallbacks{
			OnStartedLeading: func(ctx context.Context) {
				if background || c.behavior.returnsEarly {
					w := c.started(ctx, n)
					rt.Go(func() { c.lead(ctx, w, rt) })
					return
				}
				c.lead(ctx, c.started(ctx, n), rt)
			},
			OnStoppedLeading: func() {},
		})
		if err != nil {
			c.lost++
		}
		cancel()
		timeout()
		_ = rt.Sleep(context.Background(), time.Duration(c.w.Choose("rest", uint64(ttl/4))))
	}
}

// lead works until ctx ends, and then for a while.
func (c *simulation) lead(ctx context.Context, w *work, rt lock.Runtime) {
	for ctx.Err() == nil {
		_ = rt.Sleep(ctx, time.Hour)
	}
	_ = rt.Sleep(context.Background(), time.Duration(c.w.Choose("drain", uint64(c.behavior.drain))))
	c.stopped(w)
}

func (c *simulation) started(ctx context.Context, n *sim.Node) *work {
	term := election.FromContext(ctx)
	w := &work{node: n, token: term.Token(), from: c.w.Now()}
	for _, other := range c.working {
		if other != nil && other.to == 0 {
			c.fail("%s starts to lead with token %d at %s, while %s works since %s with token %d",
				n, w.token, w.from, other.node, other.from, other.token)
		}
	}
	c.working[n.Index()] = w
	c.terms = append(c.terms, w)
	c.leaders[w.token] = n.String()
	if c.stops[n.Index()] {
		c.endWithLease(w, term)
	}
	return w
}

// endWithLease ends w when the lease ends by the node's clock.
func (c *simulation) endWithLease(w *work, term *election.Term) {
	until := term.ValidUntil()
	w.node.AtLocal(until, func() {
		if w.to == 0 && term.ValidUntil() > until {
			c.endWithLease(w, term)
			return
		}
		c.stopped(w)
	})
}

func (c *simulation) stopped(w *work) {
	if w != nil && w.to == 0 {
		w.to = c.w.Now()
	}
}

// observe checks the sequence of leaders.
func (c *simulation) observe(e *election.Election) {
	last := uint64(0)
	for leader, err := range e.Observe(context.Background()) {
		switch name := c.leaders[leader.Token]; {
		case err != nil:
			return // refused
		case leader.Token <= last, name != "" && name != leader.Identity:
			c.fail("%s is observed with token %d after %d; that leader was %s", leader.Identity, leader.Token, last, name)
		}
		last = leader.Token
	}
}

// fail keeps the first problem.
func (c *simulation) fail(format string, args ...any) {
	if c.problem == "" {
		c.problem = fmt.Sprintf(format, args...)
	}
}

func (c *simulation) check(t *testing.T, seed uint64) {
	t.Helper()
	if c.problem != "" {
		t.Fatalf("seed %d: %s", seed, c.problem)
	}
	if n := len(c.terms); n == 0 || c.terms[n-1].from < faultsEnd {
		t.Fatalf("seed %d: no leader after the faults ended", seed)
	}
}

// simulate runs one seed.
func simulate(t *testing.T, seed uint64, p behavior) *simulation {
	t.Helper()
	kinds, err := sim.ParseEffects("all")
	if err != nil {
		t.Fatal(err)
	}
	if p.noFaults {
		kinds = nil
	}
	r := sim.NewRandom(seed)
	plan := fault.Generate(r, fault.GenerateConfig{Effects: kinds, Clients: nodes, Until: faultsEnd, TTL: ttl, MaxClockDriftPPM: 10_000})
	cfg := sim.Config{Chooser: r, Plan: plan, Clients: nodes, Store: sim.StoreConfig{
		Watch: r.Choose("watch", 2) == 0, ConflictReturnsCurrent: r.Choose("current", 2) == 0,
	}}
	if r.Choose("lag", 2) == 0 && cfg.Store.Watch {
		cfg.Store.WatchLag = ttl / 4
	}
	w, err := sim.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	c := &simulation{w: w, behavior: p, stops: make([]bool, nodes), working: make([]*work, nodes), leaders: map[uint64]string{}}
	c.fair = r.Choose("fair", 2) == 0
	for _, f := range plan {
		switch f.Effect {
		case fault.Pause, fault.Suspend:
			c.stops[f.Target] = true
		}
	}
	for i := range nodes {
		n := w.Node(i)
		n.OnCrash(func() { c.stopped(c.working[i]) })
		n.OnStart(func() { c.candidate(n) })
	}
	if err := w.Run(faultsEnd); err != nil {
		t.Fatalf("seed %d: %v", seed, err)
	}
	w.Heal()
	if err := w.Run(runEnd); err != nil {
		t.Fatalf("seed %d: %v", seed, err)
	}
	return c
}

func TestSimLeadersNeverOverlap(t *testing.T) {
	var terms, lost, late int
	for seed := uint64(1); seed <= seeds(); seed++ {
		c := simulate(t, seed, behavior{drain: grace})
		c.check(t, seed)
		for i, w := range c.terms[1:] {
			if w.from-c.terms[i].to > ttl/2 {
				late++
			}
		}
		terms += len(c.terms)
		lost += c.lost
	}
	t.Logf("%d terms, %d lost, %d after a lease had to run out", terms, lost, late)
	if lost == 0 || late == 0 {
		t.Error("the runs did not cover losses and expiries")
	}
}

// As long as the store can be reached, a leader has all the time that it needs to stop.
func TestSimSlowLeaderExcludesOthers(t *testing.T) {
	for seed := uint64(1); seed <= seeds()/10; seed++ {
		simulate(t, seed, behavior{drain: 2 * ttl, noFaults: true, waits: true}).check(t, seed)
	}
}

// The same check finds each way in which leaders can overlap.
func TestSimDetectsOverlappingLeaders(t *testing.T) {
	slow.Test(t)
	if slow.Race {
		t.Skip("takes hundreds of simulations, in which there can be no data race; run it without -race")
	}
	for name, p := range map[string]behavior{
		"work goes on for longer than Grace":          {drain: 3 * grace},
		"the callback returns before its work ends":   {drain: grace, returnsEarly: true},
		"the lock takes over after half a lease":      {drain: grace, mutation: "early-takeover"},
		"the lease counts from the reply":             {drain: grace, mutation: "lease-from-reply"},
		"a takeover keeps the token of the last term": {drain: grace, mutation: "token-not-raised"},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := uint64(1); seed <= 1000; seed++ {
				if c := simulate(t, seed, p); c.problem != "" {
					t.Logf("seed %d: %s", seed, c.problem)
					return
				}
			}
			t.Error("not found in 1000 seeds")
		})
	}
}
