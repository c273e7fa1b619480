package harness

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/subjects"
)

// slot is the state of a live client that survives crashes.
type slot struct {
	run     *liveRun
	index   int
	clock   *live.Clock
	faults  *live.StoreFaults
	proxies []*live.Proxy // one for each server; none if there is no network
	// For a subject that is a program: its process state, and its credentials for the server.
	program programState
	access  subjects.Credentials

	mu       sync.Mutex
	down     int          // crashes without a restart so far
	current  *incarnation // nil while crashed
	finished []*incarnation
	failed   error
}

// incarnation is one process of a client.
type incarnation struct {
	slot       *slot
	runtime    *live.Runtime
	store      *live.Store
	library    *library // nil unless the subject makes its own connections
	disconnect func()
	done       chan struct{} // closed when the loop has returned

	// Guarded by slot.program.mu.
	process *live.Process // nil unless it is a program with a process of its own
	seat    *seat         // nil unless it is a program in a shared process
	killed  bool

	mu     sync.Mutex
	client *client // nil before the start
	ended  bool    // a process that ended before its start is never started
}

// prepare connects a new incarnation.
func (s *slot) prepare(ctx context.Context) (*incarnation, error) {
	if s.run.subject.Program != nil {
		return s.prepareProgram()
	}
	via := ""
	if len(s.proxies) > 0 {
		via = s.proxies[0].Addr()
	}
	connection, err := s.run.instance.Connect(ctx, s.index, via)
	if err != nil {
		return nil, fmt.Errorf("client c%d: %w", s.index, err)
	}
	raw, err := rawStore(s.run.scenario, s.run.subject, connection.Store)
	if err != nil {
		connection.Close()
		return nil, err
	}
	in := &incarnation{
		slot: s, runtime: live.NewRuntime(s.clock), store: live.NewStore(raw, s.faults), disconnect: connection.Close,
		done: make(chan struct{}),
	}
	if s.run.subject.RealServer {
		if in.library, err = s.openLibrary(connection.Access); err != nil {
			connection.Close()
			return nil, err
		}
	}
	return in, nil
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

// start starts the client. Its goroutine ends when the runtime is killed, and shutdown waits for it.
func (in *incarnation) start() error {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.ended {
		return nil
	}
	c, err := in.slot.run.start(in.slot.index, in)
	if err != nil {
		return err
	}
	in.client = c
	go func() {
		defer close(in.done)
		c.loop(in.runtime.Context())
	}()
	return nil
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
		c.crash()
	}
	seat := in.killProgram() // closes its connections as it would without a proxy
	in.library.close()       // first, so that the library cannot log out
	seat.Close()
	in.runtime.Kill(live.ErrKilled)
	in.store.Kill(live.ErrKilled)
	in.store.AfterDelayed(in.disconnect)
}

// restart starts a new process when all current crashes of the slot have ended.
func (s *slot) restart() {
	s.mu.Lock()
	s.down--
	up := s.down == 0
	s.mu.Unlock()
	if !up || s.run.ctx.Err() != nil {
		return
	}
	in, err := s.prepare(s.run.ctx)
	if err == nil {
		if s.install(in) {
			err = in.start()
		} else {
			in.end(false)
		}
	}
	if err != nil && s.run.ctx.Err() == nil {
		s.mu.Lock()
		s.failed = err
		s.mu.Unlock()
	}
}

// failure returns why the slot could not restart, or nil.
func (s *slot) failure() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failed
}

// flushGrants records the state of the process's beliefs at the end of the history.
func (s *slot) flushGrants() {
	s.mu.Lock()
	in := s.current
	s.mu.Unlock()
	if in == nil {
		return
	}
	in.mu.Lock()
	c := in.client
	in.mu.Unlock()
	if c != nil {
		c.flushGrants()
	}
}

func (in *incarnation) wait(ctx context.Context) error {
	in.mu.Lock()
	started := in.client != nil
	in.mu.Unlock()
	if started {
		select {
		case <-in.done:
		case <-ctx.Done():
			return fmt.Errorf("client c%d did not stop", in.slot.index)
		}
	}
	in.store.Drain(ctx)
	return in.runtime.Wait(ctx)
}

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

// env implements machine.
func (in *incarnation) env() subjects.Env {
	return subjects.Env{
		Client: in.slot.index, Owner: ownerName(in.slot.index), Store: in.store, Runtime: in.runtime,
		Monotonic: in.slot.clock.Monotonic, Wall: in.slot.clock.Wall, Settings: in.slot.run.scenario.Settings(in.slot.index),
		Server: in.library.server(in.runtime.Context()),
	}
}

// choose implements machine.
func (in *incarnation) choose(stream string, n uint64) uint64 {
	return in.slot.run.choices.Choose(stream+"/"+ownerName(in.slot.index), n)
}

// access implements machine. The resource is in this process, so there is no delay.
func (in *incarnation) access(ctx context.Context, f func()) error {
	if in.runtime.Context().Err() != nil {
		return live.ErrKilled
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	f()
	return nil
}

// watch implements machine with a goroutine that polls until the belief or the process ends. Running
// late does no harm: the expiry time is computed, and a loss notice counts from the previous poll.
func (in *incarnation) watch(g *grant) {
	if !g.poll() {
		return
	}
	lost := g.lease.Lost()
	in.runtime.Go(func() {
		every := in.slot.run.pollInterval()
		if _, remote := g.lease.(subjects.Remote); remote && in.slot.run.dispatcher != nil {
			every = forever // only a message changes it, and a script polls after each call
		}
		for in.runtime.Sleep(lost, every) == nil && g.poll() {
		}
		g.poll()
	})
}

// pollInterval returns the interval at which a live run polls a lease. A loss notice can shorten the
// recorded belief by at most this much.
func (r *run) pollInterval() time.Duration {
	return min(max(r.scenario.TTL.D()/50, time.Millisecond), 20*time.Millisecond)
}

// reachedAt implements machine with the clock's own arithmetic.
func (in *incarnation) reachedAt(local, now time.Duration) (at time.Duration, ok bool) {
	clock := in.slot.clock
	if at, ok = clock.TrueAt(local); !ok {
		return 0, local <= clock.At(0) // from before the run, or never
	}
	return at, at <= now
}

// trueAt implements machine.
func (in *incarnation) trueAt(local time.Duration) time.Duration {
	at, _ := in.slot.clock.TrueAt(local)
	return at
}

// certainUntil implements machine.
func (in *incarnation) certainUntil(last, _ time.Duration) time.Duration { return last }

// die implements machine. Its goroutine ends when the process has restarted or the run ends, and
// shutdown waits for it. It does nothing if the process has already crashed.
func (in *incarnation) die(d time.Duration) {
	s := in.slot
	s.run.background.Go(func() {
		if !s.crash(in) {
			return
		}
		sleep(s.run.ctx, d)
		s.restart()
	})
}

var _ machine = (*incarnation)(nil)

// bytesSent implements machine.
func (in *incarnation) bytesSent() (n uint64, ok bool) {
	return in.slot.bytesSent(), in.library != nil && len(in.slot.proxies) > 0
}

// bytesSent returns how much the client has sent through its proxies.
func (s *slot) bytesSent() (n uint64) {
	for _, p := range s.proxies {
		n += p.Counts().Sent
	}
	return n
}
