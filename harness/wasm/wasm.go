// Package wasm makes locks and servers of programs that were built for WASI, for runs in the simulator
// that are as deterministic as any (package sim/wasi). A lock speaks the subject protocol
// (docs/subject-protocol.md); one in Go is written with locktest/guest.
package wasm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/sim"
	runner "github.com/lockproof/lockproof/sim/wasi"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/program"
	"github.com/lockproof/lockproof/subjects/protocol"
)

// Lock returns the lock that a module is, under the given name. It starts the program once, to ask what it
// promises. The error names the program's mistake, if it is one. The lock needs a backend whose server is a
// program too.
func Lock(ctx context.Context, name string, m *runner.Module) (subjects.Subject, error) {
	first, err := ask(ctx, m, subjects.Settings{TTL: 10 * time.Second, RenewEvery: 3 * time.Second, PollEvery: time.Second, RequestTimeout: time.Second, MaxClockDriftPPM: 10_000})
	if err != nil {
		return subjects.Subject{}, fmt.Errorf("%s: %w", name, err)
	}
	known := promises{m: m, of: map[subjects.Settings]history.Promises{}}
	return subjects.Subject{
		Name: name, Summary: first.Name, Source: name, SharedMode: slices.Contains(first.Can, protocol.CanShare),
		BucketTTL: slices.Contains(first.Can, protocol.NeedsExpiry), Promises: known.with,
		New: func(env subjects.Env) (subjects.Locker, error) {
			if err := known.failure(); err != nil {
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
			// Programs that look for it read a clock that counts through suspends (protocol.Monotonic).
			env.Monotonic = n.Local
			return program.Start(env, l, first.Can).Locker(), nil
		},
	}, nil
}

// promises remembers what a program promises with which settings.
type promises struct {
	m   *runner.Module
	mu  sync.Mutex
	of  map[subjects.Settings]history.Promises
	err error // the first of asking the program
}

// failure returns why some promises are not known. A run without them would check too little.
func (p *promises) failure() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err
}

func (p *promises) with(s subjects.Settings) history.Promises {
	p.mu.Lock()
	defer p.mu.Unlock()
	known, ok := p.of[s]
	if !ok {
		d, err := ask(context.Background(), p.m, s)
		p.err = cmp.Or(p.err, err)
		known, p.of[s] = d.Promises, d.Promises
	}
	return known
}

// mostAsking is the simulated time in which a program must have described itself.
const mostAsking = time.Minute

// ask asks a program what it is, in a world of its own.
func ask(ctx context.Context, m *runner.Module, s subjects.Settings) (d program.Description, err error) {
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
	return d, errors.Join(w.Run(mostAsking), err)
}

// environment lets programs in Go collect garbage less often: a run is short, and its heaps are small.
// Others do not look at it.
func environment() []string { return []string{"GOGC=400"} }

// link is the standard input and output of a program.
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
			return nil, errors.New("ended by itself")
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
