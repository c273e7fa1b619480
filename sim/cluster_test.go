package sim_test

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/sim"
)

func TestFailoverCrashesOrIsolatesLeader(t *testing.T) {
	plan := fault.Plan{{Kind: fault.StoreFailover, Target: fault.Store, Start: time.Second, Duration: 10 * time.Second}}
	ways := map[bool]int{}
	for seed := range uint64(8) {
		w := newWorld(t, sim.Config{Chooser: sim.NewRandom(seed), Clients: 1, Servers: 3, Plan: plan})
		for _, n := range w.Servers() {
			serve(t, n, func(*peer) {})
		}
		reaches := func(from, to *sim.Node) bool {
			c := from.Dial(to, 1)
			run(t, w, w.Now()+time.Second)
			return c.Writable() && c.Err() == nil
		}
		client, follower, leader := w.Node(0), w.Server(0), w.Server(1)
		leader.SetLeader()
		run(t, w, 2*time.Second)
		killed := leader.Incarnation() > 0
		ways[killed]++
		if reaches(follower, leader) || !reaches(follower, w.Server(2)) || reaches(client, leader) == killed {
			t.Errorf("seed %d (killed: %t): the leader alone should be away, and for clients only if it was killed", seed, killed)
		}
		if run(t, w, 12*time.Second); !reaches(follower, leader) {
			t.Errorf("seed %d: the old leader is not back", seed)
		}
	}
	if len(ways) != 2 {
		t.Errorf("killed: %v", ways)
	}
	if _, err := sim.New(sim.Config{Chooser: sim.NewRandom(1), Clients: 1, Servers: 1, Plan: plan}); err == nil {
		t.Error("a single server fails over")
	}
}
