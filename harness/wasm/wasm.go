// Package wasm runs WASI programs as subjects and servers in the simulator, deterministically (see
// package sim/wasi). A subject speaks the subject protocol (docs/reference/subject-protocol.md); in Go, write
// one with locktest/guest.
package wasm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/sim"
	runner "github.com/lockproof/lockproof/sim/wasi"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/program"
)

// Lock returns a subject with the given name for the lock that m implements. It starts the program
// once to get its promises. The subject needs a backend whose server runs in the simulator too.
func Lock(ctx context.Context, name string, m *runner.Module) (subjects.Subject, error) {
	first, err := describe(ctx, m, subjects.Settings{TTL: 10 * time.Second, RenewEvery: 3 * time.Second,
		PollEvery: time.Second, RequestTimeout: time.Second, MaxClockDriftPPM: 10_000})
	if err != nil {
		return subjects.Subject{}, fmt.Errorf("%s: %w", name, err)
	}
	known := promiseCache{m: m, bySettings: map[subjects.Settings]history.Promises{}}
	s := first.Subject(name)
	s.SimulatedServer, s.Promises = true, known.get
	s.New = func(env subjects.Env) (subjects.Locker, error) {
		if err := known.firstError(); err != nil {
			return nil, err
		}
		n, ok := env.Node.(*sim.Node)
		if !ok || env.Server.Address == "" {
			return nil, errors.New("a program for WASI needs a server in the simulator, such as --backend sim:nats")
		}
		host, _, err := net.SplitHostPort(env.Server.Address)
		if err != nil {
			return nil, err
		}
		servers := n.World().Servers()
		l := newLink(n, m, map[string]*sim.Node{host: servers[env.Client%len(servers)]})
		// The clock that programs read through protocol.Monotonic keeps counting during a suspend.
		env.Monotonic = n.Local
		return program.Start(env, l, first.Can).Locker(), nil
	}
	return s, nil
}

// promiseCache caches a program's promises for each combination of settings.
type promiseCache struct {
	m          *runner.Module
	mu         sync.Mutex
	bySettings map[subjects.Settings]history.Promises
	err        error // the first error from describe
}

// firstError returns the error that left some promises unknown. A run without them would check too
// little.
func (p *promiseCache) firstError() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err
}

func (p *promiseCache) get(s subjects.Settings) history.Promises {
	p.mu.Lock()
	defer p.mu.Unlock()
	known, ok := p.bySettings[s]
	if !ok {
		d, err := describe(context.Background(), p.m, s)
		p.err = cmp.Or(p.err, err)
		known, p.bySettings[s] = d.Promises, d.Promises
	}
	return known
}

// describeTimeout is the simulated time within which a program must describe itself.
const describeTimeout = time.Minute

// describe starts a program in a separate world and returns its description.
func describe(ctx context.Context, m *runner.Module, s subjects.Settings) (d program.Description, err error) {
	w, err := sim.New(sim.Config{Chooser: sim.NewRandom(0), Clients: 1})
	if err != nil {
		return d, err
	}
	defer w.Close()
	n := w.Node(0)
	err = errors.New("the program does not answer")
	n.Go(func() {
		d, err = program.Describe(context.WithoutCancel(ctx), n.Runtime(), newLink(n, m, nil), s)
		w.Stop()
	})
	return d, errors.Join(w.Run(describeTimeout), err)
}

// environment returns the environment of a program. It makes Go programs collect garbage less often,
// because runs are short and heaps are small.
func environment() []string { return []string{"GOGC=400"} }

// link connects to the standard input and output of a program.
type link struct {
	node    *sim.Node
	process *runner.Process
	lines   [][]byte
	wake    sim.Signal
	closed  bool
}

var _ program.Transport = (*link)(nil)

func newLink(n *sim.Node, m *runner.Module, hosts map[string]*sim.Node) *link {
	l := &link{node: n}
	l.process = runner.Start(n, m, runner.Options{Env: environment(), Hosts: hosts, OnExit: l.wake.Wake, OnOutput: func(line []byte) {
		l.lines = append(l.lines, line)
		l.wake.Wake()
	}})
	return l
}

// Send implements program.Transport.
func (l *link) Send(line []byte) error {
	if l.closed {
		return program.ErrStopped
	}
	l.process.WriteStdin(line)
	return nil
}

// Receive implements program.Transport.
func (l *link) Receive() ([]byte, error) {
	for len(l.lines) == 0 {
		switch {
		case l.closed:
			return nil, program.ErrStopped
		case l.process.Err() != nil:
			return nil, l.process.Err()
		case l.process.Exited():
			return nil, errors.New("exited unexpectedly")
		}
		l.node.Await(&l.wake, -1)
	}
	line := l.lines[0]
	l.lines = l.lines[1:]
	return line, nil
}

// Close implements program.Transport.
func (l *link) Close() {
	l.closed = true
	l.process.Kill()
	l.wake.Wake()
}

// Stopped reports whether a fault has stopped the program.
func (l *link) Stopped() bool { return l.node.Paused() }
