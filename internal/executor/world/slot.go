package world

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/subjects"
)

// slot is the state of a live client that survives crashes.
type slot struct {
	run     *Live
	index   int
	clock   *live.Clock
	faults  *live.StoreFaults
	proxies []*live.Proxy // one for each server; none if there is no network
	files   *live.Files   // nil unless file calls are traced
	// parked is set while the client waits for the next Live.Run.
	parked bool
	// For a subject that is a program: its process state, its credentials for the server, and the pool if it
	// shares processes.
	program programState
	access  subjects.Credentials
	pool    *pool

	mu       sync.Mutex
	down     int          // crashes without a restart so far
	current  *incarnation // nil while crashed
	finished []*incarnation
}

// incarnation is the Machine of a live client.
type incarnation struct {
	slot       *slot
	runtime    *live.Runtime
	store      *live.Store
	disconnect func()
	// server and endpoints are set if the subject makes its own connections.
	server    subjects.Server
	endpoints []*live.Endpoint

	// Guarded by slot.program.mu.
	process *live.Process // nil unless it is a program with a process of its own
	seat    *seat         // nil unless it is a program in a shared process
	killed  bool

	mu     sync.Mutex
	client Client // nil before the start
	ended  bool   // a process that ended before its start is never started
}

// connect returns a new incarnation with its connections. A program makes its own.
func (s *slot) connect() (_ *incarnation, err error) {
	l := s.run
	connection := &backend.Connection{Access: s.access, Close: func() {}}
	if l.Subject.New != nil && l.Subject.Program == nil {
		if connection, err = l.server.instance.Connect(l.ctx, s.index, s.proxyAddress()); err != nil {
			return nil, err
		}
	}
	raw, err := rawStore(l.Scenario, l.Subject, connection.Store)
	if err != nil {
		connection.Close()
		return nil, err
	}
	in := &incarnation{slot: s, runtime: live.NewRuntime(s.clock), store: live.NewStore(raw, s.faults), disconnect: connection.Close}
	if External(l.Subject) {
		if err := in.openEndpoints(connection.Access); err != nil {
			in.end(false)
			return nil, err
		}
	}
	return in, nil
}

// proxyAddress returns the address of the client's first proxy, or "".
func (s *slot) proxyAddress() string {
	if len(s.proxies) == 0 {
		return ""
	}
	return s.proxies[0].Addr()
}

// openEndpoints gives the incarnation addresses of its own, so that a crash can close all its connections.
func (in *incarnation) openEndpoints(access subjects.Credentials) error {
	l := in.slot.run
	termination, access, err := live.Terminate(access)
	if err != nil {
		return err
	}
	if termination != nil {
		termination.HTTP1 = l.replicaFault().AtRequest()
	}
	s := &in.server
	*s = subjects.Server{Directory: l.directory, Namespace: l.server.namespace, Lifetime: in.runtime.Context(), Credentials: access}
	for _, p := range in.slot.proxies {
		endpoint, err := p.NewTLSEndpoint(termination)
		if err != nil {
			return err
		}
		in.endpoints, s.Addresses = append(in.endpoints, endpoint), append(s.Addresses, endpoint.Addr())
	}
	if len(in.endpoints) > 0 {
		s.Address = s.Addresses[0]
		s.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			return in.endpoints[max(0, slices.Index(s.Addresses, address))].Dial(ctx, network, address)
		}
	}
	return nil
}

// restart starts a new process when all current crashes of the slot have ended. If it cannot, the run fails.
func (s *slot) restart() {
	s.mu.Lock()
	s.down--
	up := s.down == 0
	s.mu.Unlock()
	if !up || s.run.ctx.Err() != nil {
		return
	}
	switch in, err := s.connect(); {
	case err != nil:
		s.run.Fail(fmt.Errorf("client c%d: %w", s.index, err))
	case s.install(in):
		in.boot()
	default:
		in.end(false)
	}
}

// install makes in the slot's current process, and reports whether it did. It does not if the slot is
// down or already has one: the client may have crashed and restarted while in was connecting.
func (s *slot) install(in *incarnation) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.down > 0 || s.current != nil {
		s.finished = append(s.finished, in)
		return false
	}
	s.current = in
	return true
}

func (in *incarnation) boot() {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.ended {
		return
	}
	c, err := in.slot.run.Boot(in)
	if err != nil {
		in.slot.run.Fail(err)
		return
	}
	in.client = c
	in.runtime.Go(func() { c.Run(in.runtime.Context()) })
}

// crash ends the slot's process, if there is one, and keeps the slot down until restart. From
// then on every call of the process fails, and nothing is recorded. If only is not nil and no
// longer the slot's process, crash does nothing and returns false.
func (s *slot) crash(only *incarnation) bool {
	s.mu.Lock()
	in := s.current
	if only != nil && in != only {
		s.mu.Unlock()
		return false
	}
	s.current = nil
	s.down++
	if in != nil {
		s.finished = append(s.finished, in)
	}
	s.mu.Unlock()
	if in != nil {
		in.end(true)
	}
	return true
}

func (in *incarnation) end(crashed bool) {
	in.mu.Lock()
	in.ended = true
	c := in.client
	in.mu.Unlock()
	if crashed && c != nil {
		c.Crash()
	}
	seat := in.killProgram() // closes its connections as it would without a proxy
	for _, e := range in.endpoints {
		e.Close() // first, so that the library cannot log out
	}
	seat.Close()
	in.runtime.Kill(live.ErrKilled)
	in.store.Kill(live.ErrKilled)
	in.store.AfterDelayed(in.disconnect)
}

// killProgram kills the incarnation's process, if it has one, and any that it is launching. If it shares
// one, the caller must close the seat once the connections are cut.
func (in *incarnation) killProgram() *seat {
	p := &in.slot.program
	p.mu.Lock()
	process, s := in.process, in.seat
	in.killed = true
	p.mu.Unlock()
	if process != nil {
		process.Kill()
	}
	return s
}

// shutdown ends the client, and waits for everything that its processes have started.
func (s *slot) shutdown(ctx context.Context) (err error) {
	s.mu.Lock()
	all := slices.Clone(s.finished)
	if s.current != nil {
		all = append(all, s.current)
	}
	s.mu.Unlock()
	for _, in := range all {
		in.end(false)
		in.store.Drain(ctx)
		if running := in.runtime.Wait(ctx); running != nil {
			err = fmt.Errorf("client c%d %w: %w", s.index, ErrNotStopped, running)
		}
	}
	return err
}

// ErrNotStopped is wrapped by the error of Live.Close if a call of the subject still hangs.
var ErrNotStopped = errors.New("did not stop")

// taskGroup is like a sync.WaitGroup, but Go may be called after wait, and then does nothing. A client
// may crash just as the run ends.
type taskGroup struct {
	mu     sync.Mutex
	closed bool
	group  sync.WaitGroup
}

// Go starts f, unless wait has been called.
func (t *taskGroup) Go(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.closed {
		t.group.Go(f)
	}
}

// wait waits for all tasks and prevents new ones.
func (t *taskGroup) wait() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.group.Wait()
}
