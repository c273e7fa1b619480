package harness

import (
	"context"
	"fmt"
	"sync"

	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/subjects"
)

// slot is what remains of a client when its process crashes.
type slot struct {
	run    *liveRun
	index  int
	clock  *live.Clock
	faults *live.StoreFaults
	proxy  *live.Proxy // nil if there is no network
	// Of a subject that is a program: its processes, and the credentials for the server.
	programs programs
	access   subjects.Credentials

	mu       sync.Mutex
	down     int          // crashes without a restart so far
	current  *incarnation // nil while crashed
	finished []*incarnation
	failed   error
}

// incarnation is one process of a client.
type incarnation struct {
	slot    *slot
	runtime *live.Runtime
	store   *live.Store
	library *library // nil unless the subject makes its own connections
	hangUp  func()
	done    chan struct{} // closed when the loop has returned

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
	if s.proxy != nil {
		via = s.proxy.Addr()
	}
	connection, err := s.run.target.Connect(ctx, s.index, via)
	if err != nil {
		return nil, fmt.Errorf("client c%d: %w", s.index, err)
	}
	raw, err := rawStore(s.run.scenario, s.run.subject, connection.Store)
	if err != nil {
		connection.Close()
		return nil, err
	}
	in := &incarnation{
		slot: s, runtime: live.NewRuntime(s.clock), store: live.NewStore(raw, s.faults), hangUp: connection.Close,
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

// take makes in the slot's current process, unless the slot is down or already has one: the
// client may have been crashed and restarted while in was connecting.
func (s *slot) take(in *incarnation) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.down > 0 || s.current != nil {
		s.finished = append(s.finished, in)
		return false
	}
	s.current = in
	return true
}

// start starts an incarnation. Its goroutine ends when the runtime is killed; windDown waits
// for it.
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
	if in.slot.run.subject.Program != nil {
		in.slot.programs.kill() // it ends its connections as it would without a proxy
	}
	in.library.cutOff() // first, so that the library cannot log out
	in.runtime.Kill(live.ErrKilled)
	in.store.Kill(live.ErrKilled)
	in.hangUp()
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
		if s.take(in) {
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

// settle records the state of the process's beliefs at the end of the history.
func (s *slot) settle() {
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
		c.settleAll()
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

// tasks is like a sync.WaitGroup, but Go may be called after wait, and then does nothing. A
// client may crash just when the run ends.
type tasks struct {
	mu    sync.Mutex
	over  bool
	group sync.WaitGroup
}

// Go starts f, unless wait has been called.
func (t *tasks) Go(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.over {
		t.group.Go(f)
	}
}

// wait waits for all tasks and prevents new ones.
func (t *tasks) wait() {
	t.mu.Lock()
	t.over = true
	t.mu.Unlock()
	t.group.Wait()
}
