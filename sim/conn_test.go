package sim_test

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/sim"
)

// peer uses a connection from a task, as a program does.
type peer struct {
	node *sim.Node
	conn *sim.Conn
	wake sim.Signal
}

func connect(n *sim.Node, c *sim.Conn) *peer {
	p := &peer{node: n, conn: c}
	c.OnChange(p.wake.Wake)
	return p
}

func (p *peer) write(b []byte) error {
	for len(b) > 0 {
		n, err := p.conn.Write(b)
		if errors.Is(err, sim.ErrNotReady) {
			p.node.Await(&p.wake, -1)
			continue
		}
		if err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}

func (p *peer) read(b []byte) (int, error) {
	for {
		n, err := p.conn.Read(b)
		if !errors.Is(err, sim.ErrNotReady) {
			return n, err
		}
		p.node.Await(&p.wake, -1)
	}
}

// serve accepts connections of a node to port 1, and calls handle for each in a task.
func serve(t *testing.T, n *sim.Node, handle func(*peer)) {
	t.Helper()
	n.OnStart(func() {
		var wake sim.Signal
		l, err := n.Listen(1, nil, wake.Wake)
		if err != nil {
			t.Error(err)
			return
		}
		if _, err := n.Listen(1, nil, nil); err == nil {
			t.Error("a second Listen on the port succeeded")
		}
		for {
			if c := l.Accept(); c != nil {
				n.Go(func() { handle(connect(n, c)) })
				continue
			}
			n.Await(&wake, -1)
		}
	})
}

// A stream arrives complete and in order, however it is split, even if it exceeds the window.
func TestConnDeliversInOrder(t *testing.T) {
	w := newWorld(t, sim.Config{Chooser: sim.NewRandom(1), Clients: 1, Servers: 1, Plan: fault.Plan{
		{Kind: fault.Jitter, Duration: time.Hour, Amount: int64(50 * time.Millisecond)},
		{Kind: fault.Hold, Start: 100 * time.Millisecond, Duration: time.Second},
		{Kind: fault.Partition, Start: 2 * time.Second, Duration: time.Second},
		{Kind: fault.Pause, Start: 4 * time.Second, Duration: time.Second},
		{Kind: fault.StoreDown, Target: fault.Store, Start: 6 * time.Second, Duration: time.Second},
	}})
	var got []byte
	ended := false
	serve(t, w.Server(0), func(p *peer) {
		b := make([]byte, 5000)
		for {
			n, err := p.read(b)
			if err != nil {
				t.Error(err)
			}
			if n == 0 {
				ended = true
				return
			}
			got = append(got, b[:n]...)
		}
	})
	want := make([]byte, 2<<20)
	for i := range want {
		want[i] = byte(i >> 8)
	}
	client := w.Node(0)
	client.Go(func() {
		p := connect(client, client.Dial(w.Server(0), 1))
		for at := 0; at < len(want); at += 4096 {
			if err := p.write(want[at : at+4096]); err != nil {
				t.Error(err)
				return
			}
			client.Await(&p.wake, 20*time.Millisecond)
		}
		p.conn.Close()
	})
	run(t, w, time.Minute)
	if !bytes.Equal(got, want) || !ended {
		t.Errorf("%d bytes arrived of %d, ended %v", len(got), len(want), ended)
	}
}

// Data sent before a crash arrives, and then the connection is reset. The restarted process can
// listen again.
func TestConnResetByCrash(t *testing.T) {
	w := newWorld(t, sim.Config{Chooser: sim.NewRandom(1), Clients: 1, Servers: 1, Plan: fault.Plan{
		{Kind: fault.StoreRestart, Target: fault.Store, Start: time.Second, Duration: time.Second},
	}})
	serve(t, w.Server(0), func(p *peer) {
		_ = p.write([]byte("welcome"))
		_, _ = p.read(make([]byte, 1))
	})
	var results []error
	client := w.Node(0)
	client.Go(func() {
		for _, at := range []time.Duration{0, 1500 * time.Millisecond, 2500 * time.Millisecond} {
			client.Await(&sim.Signal{}, at-w.Now())
			p := connect(client, client.Dial(w.Server(0), 1))
			b := make([]byte, 10)
			n, err := p.read(b)
			if err == nil && string(b[:n]) != "welcome" {
				t.Errorf("read %q", b[:n])
			}
			if err == nil && at == 0 {
				_, err = p.read(b)
			}
			results = append(results, err)
		}
	})
	run(t, w, 5*time.Second)
	if len(results) != 3 || !errors.Is(results[0], sim.ErrConnReset) || !errors.Is(results[1], sim.ErrConnRefused) || results[2] != nil {
		t.Error(results)
	}
}

func TestConnRejectsUnsupportedFault(t *testing.T) {
	c := sim.Config{Chooser: sim.NewRandom(1), Clients: 1, Servers: 1, Plan: fault.Plan{
		{Kind: fault.DuplicateRequest, Duration: time.Second, Amount: 10},
	}}
	if _, err := sim.New(c); err == nil {
		t.Error("a connection delivers bytes twice")
	}
	c.Servers = 0
	newWorld(t, c)
}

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
