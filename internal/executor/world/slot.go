package world

// This file manages the life of a client in the live world: how the client connects, starts,
// crashes, restarts and shuts down.

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/locktest/subject"
)

// A slot keeps the part of a live client's state that survives the client's crashes. The client
// runs as a series of incarnations, at most one at a time.
type slot struct {
	// run is the world to which the client belongs.
	run *Live
	// index is the client's number.
	index int
	// clock is the client's local clock.
	clock *live.Clock
	// faults makes the client's calls of its Store fail or wait while a fault lasts.
	faults *live.StoreFaults
	// proxies has one proxy for each of the backend's servers; a cluster has several. It is empty
	// if the backend has no network.
	proxies []*live.Proxy
	// files traces the client's system calls on the shared directory. It is nil if those calls are
	// not traced.
	files *live.Files
	// parked is set if the client is down and the next call of Live.Run is to start it. That is the
	// state of a new client, and of client 0 after Live.ParkVictim.
	parked bool
	// program tracks the client's child processes, if the subject is a program or an application.
	program programState
	// access has the credentials with which those processes connect to the server.
	access subject.Credentials
	// pool provides the shared processes in which the client runs. It is nil if the client does not
	// share a process.
	pool *pool

	// mu guards the following fields.
	mu sync.Mutex
	// down is the number of crashes that have not been followed by their restart yet. Crash faults
	// may overlap, and the client starts again only when the last of those faults has ended.
	down int
	// current is the running incarnation, or nil while the client is down.
	current *incarnation
	// finished lists the incarnations that have ended, so that slot.shutdown can wait for their
	// goroutines.
	finished []*incarnation
}

// An incarnation is one life of a live client, from a start to the next crash. It implements
// Machine; those methods are in machine.go.
type incarnation struct {
	slot    *slot
	runtime *live.Runtime
	store   *live.Store
	// disconnect closes the connection that store uses.
	disconnect func()
	// server tells an external subject how to reach the server. It is zero for other subjects,
	// unless Live.decryptsStore holds.
	server subject.Server
	// endpoints has the addresses to which an external subject connects, one on each of the
	// client's proxies.
	endpoints []*live.Endpoint

	// slot.program.mu guards the next three fields.

	// home is where the incarnation's program runs. It is zero if there is no program.
	home
	// formerHome is where the program ran until the client last closed its lock, or zero; see
	// incarnation.moveOut.
	formerHome home
	// killed is set when the incarnation ends. At that moment, incarnation.Open (machine.go) may be
	// starting a child process, which cannot be killed yet. So Open checks this field after the start,
	// and kills the new process if the field is set.
	killed bool

	// mu guards the following fields.
	mu sync.Mutex
	// client is the code that runs on the incarnation. It is nil until boot has created it.
	client Client
	// ended is set when the incarnation ends. From then on, incarnation.boot does nothing.
	ended bool
}

// A home is where a client's program runs. At most one of the fields is set.
type home struct {
	// process is a child process that the client has to itself.
	process *live.Process
	// seat is a place in a shared process.
	seat *seat
}

// kill kills the process, unless that process is shared.
func (h home) kill() {
	if h.process != nil {
		h.process.Kill()
	}
}

// connect returns a new incarnation that is connected to the backend. No client code runs on it
// until its method boot is called. For a program or an application, connect opens no connection,
// because the child process connects by itself.
func (s *slot) connect() (_ *incarnation, err error) {
	l := s.run
	in := &incarnation{slot: s, runtime: live.NewRuntime(s.clock)}
	connection := &backend.Connection{Access: s.access, Close: func() {}}
	switch {
	case l.decryptsStore():
		if err = in.openEndpoints(s.access); err == nil {
			connection.Store, connection.Close, err = l.server.kind.Attach(l.ctx, in.server, l.server.options)
		}
	case l.Subject.New != nil && l.Subject.Program == nil:
		connection, err = l.server.instance.Connect(l.ctx, s.index, s.proxyAddress())
	}
	if err != nil {
		return nil, err
	}
	raw, err := rawStore(l.Scenario, l.Subject, connection.Store)
	if err != nil {
		connection.Close()
		return nil, err
	}
	in.store, in.disconnect = live.NewStore(raw, s.faults), connection.Close
	if External(l.Subject) {
		if err := in.openEndpoints(connection.Access); err != nil {
			in.end(false)
			return nil, err
		}
	}
	return in, nil
}

// proxyAddress returns the address of the client's first proxy, or "" if the client has no proxy.
func (s *slot) proxyAddress() string {
	if len(s.proxies) == 0 {
		return ""
	}
	return s.proxies[0].Addr()
}

// openEndpoints opens an endpoint, which is a listening address, on each of the client's proxies.
// It stores the addresses and credentials in in.server.
//
// Each incarnation has its own endpoints so that a crash can disconnect it for good. The goroutines
// of a crashed in-process library keep running in this process. They could otherwise reconnect and
// keep the lock alive.
func (in *incarnation) openEndpoints(access subject.Credentials) error {
	l := in.slot.run
	// If the server uses TLS, the endpoints decrypt the traffic so that the proxies can see the
	// requests. The client then needs credentials for the endpoints instead of the server.
	termination, access, err := live.Terminate(access)
	if err != nil {
		return err
	}
	if termination != nil {
		// If the subject is an application and the probe's fault is to hit a single request, allow
		// only HTTP/1. With HTTP/2, concurrent requests share a connection, so a fault that delays
		// one of them would delay the others too. A race on Kubernetes needs the same.
		termination.HTTP1 = l.replicaFault().AtRequest() || l.race != nil && l.server.kind.Protocol == backend.TLS
	}
	s := &in.server
	*s = subject.Server{
		Directory:   l.directory,
		Namespace:   l.server.namespace,
		Lifetime:    in.runtime.Context(),
		Credentials: access,
	}
	for _, p := range in.slot.proxies {
		endpoint, err := p.NewTLSEndpoint(termination)
		if err != nil {
			return err
		}
		in.endpoints = append(in.endpoints, endpoint)
		s.Addresses = append(s.Addresses, endpoint.Addr())
	}
	if len(in.endpoints) > 0 {
		s.Address = s.Addresses[0]
		s.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			// If the address is not that of an endpoint, connect to the first endpoint.
			return in.endpoints[max(0, slices.Index(s.Addresses, address))].Dial(ctx, network, address)
		}
	}
	return nil
}

// restart undoes one call of crash. If no other crash is still in effect and the run has not ended,
// restart connects and boots a new incarnation. If the incarnation cannot connect, the run fails.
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

// install makes the given incarnation the slot's current one, and reports whether it did.
//
// The client may have crashed again while the given incarnation was connecting. The client is then
// down, or has already restarted with another incarnation. In both cases install returns false.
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

// boot creates the incarnation's Client and starts it, unless the incarnation has already ended. If
// the Client cannot be created, the run fails.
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

// crash ends the current incarnation, if there is one, and keeps the client down until a matching
// call of restart. After the crash, every call that the ended incarnation makes fails, and nothing
// that it does is recorded.
//
// The caller may pass the incarnation that it means to crash, or nil for whichever is current. If
// the given incarnation is no longer current, crash does nothing and returns false. In all other
// cases crash returns true.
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

// end stops the incarnation: it kills the child process, cuts the connections, and makes all calls
// of the runtime and the Store fail. If the argument crashed is true, end first tells the Client of
// the crash.
func (in *incarnation) end(crashed bool) {
	in.mu.Lock()
	in.ended = true
	c := in.client
	in.mu.Unlock()
	if crashed && c != nil {
		c.Crash()
	}
	// Kill a child process before closing the endpoints. Closing an endpoint resets its
	// connections, and a process that was still alive could notice the reset and react to it.
	seats := in.killProgram()
	// Cut the connections first, and only then close the seats and kill the runtime and the Store.
	// Those three steps let the subject notice that its incarnation has ended. If it were still
	// connected, it could react by freeing its lock, which a crashed client cannot do.
	for _, e := range in.endpoints {
		e.Close()
	}
	for _, s := range seats {
		s.Close()
	}
	in.runtime.Kill(live.ErrKilled)
	in.store.Kill(live.ErrKilled)
	// Keep the Store's connection open until all requests that a fault has delayed are delivered.
	// Such a request stands for a message that is already in the network, which would reach the
	// server even if its sender crashed.
	in.store.AfterDelayed(in.disconnect)
}

// killProgram kills the incarnation's own child processes, if there are any.
//
// A shared process is not killed. Instead killProgram returns the incarnation's seats in such
// processes, some of which may be nil. The caller must cut the connections and then close the seats.
func (in *incarnation) killProgram() []*seat {
	p := &in.slot.program
	p.mu.Lock()
	current := in.home
	closed := in.formerHome
	// incarnation.Open may be starting a process that is not in in.process yet. Setting in.killed
	// makes Open kill that process.
	in.killed = true
	p.mu.Unlock()
	current.kill()
	closed.kill()
	return []*seat{current.seat, closed.seat}
}

// shutdown ends the client, and waits for the goroutines and the delayed requests of all its
// incarnations. If a goroutine is still running when ctx ends, the error wraps ErrNotStopped.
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

// ErrNotStopped is wrapped by the error of [Live.Close] if a call of the subject has not returned
// by the end of the shutdown.
var ErrNotStopped = errors.New("did not stop")

// A taskGroup is like a sync.WaitGroup, except that it starts no goroutine once wait has been
// called. The live world uses one for the goroutines that crash and restart clients, because a
// client may ask to crash while the world is already being closed.
type taskGroup struct {
	mu     sync.Mutex
	closed bool
	group  sync.WaitGroup
}

// Go runs f in a new goroutine, unless wait has been called.
func (t *taskGroup) Go(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.closed {
		t.group.Go(f)
	}
}

// wait prevents new goroutines from starting, and waits for the running ones.
func (t *taskGroup) wait() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.group.Wait()
}
