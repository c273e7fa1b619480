package executor

// This file has the stage, which is a world together with its running clients, and the means by
// which a generator runs code on those clients.

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/lockproof/lockproof/internal/executor/call"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/lock"
)

// A notifier wakes goroutines that wait for a condition to change. It does so by canceling a
// context. A channel or a sync.Cond would not work, because the simulator cannot schedule a
// goroutine that blocks on one. A simulated goroutine waits by calling lock.Runtime.Sleep, and only
// a canceled context ends that sleep early.
type notifier struct {
	mu sync.Mutex
	// next is the context that the next call of notify cancels. It is nil if signal has not been
	// called since the last notify.
	next context.Context
	// wake cancels next.
	wake context.CancelFunc
}

// notify cancels the context that the method signal has returned. This wakes all goroutines that
// sleep on that context.
func (n *notifier) notify() {
	n.mu.Lock()
	wake := n.wake
	n.next, n.wake = nil, nil
	n.mu.Unlock()
	if wake != nil {
		wake()
	}
}

// signal returns a context that ends at the next call of notify, or when ctx ends. All callers must
// pass the same ctx, because they share the returned context.
func (n *notifier) signal(ctx context.Context) context.Context {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.next == nil {
		n.next, n.wake = context.WithCancel(ctx)
	}
	return n.next
}

// A Task is a function that runs on a goroutine of a client. The Task is paused and killed together
// with the client, and its context ends when the client's process ends.
//
// This type has nothing to do with the tasks of an application.
type Task func(context.Context, *call.Client)

// A stage is a world with its clients. A live stage can play several runs, one after another, so
// that its clients need not be started again for each run. A simulated stage plays only one run.
type stage struct {
	world world.World
	// calls records the calls of all clients in one history.
	calls *call.Run
	// The notifier changed wakes the goroutines that wait in Driver.Until.
	changed notifier
	// sharesProcesses reports whether the clients run in the same child processes as the clients of
	// other stages. It is set if RunSpec.Placement is [Shared].
	sharesProcesses bool
	// cold lists the clients that need a warm-up before the next run.
	cold []int
	// abandoned is set by Driver.Abandon. The stage is then not reused.
	abandoned atomic.Bool

	// mu guards clients.
	mu sync.Mutex
	// clients has an element for each client, by index.
	clients []clientState
}

// newStage returns a stage for the run that s describes. It calls the function create to make the
// world. The clients do not start until stage.play is called.
func newStage(s RunSpec, create func(world.Config) (world.World, error)) (st *stage, err error) {
	st = &stage{clients: make([]clientState, s.Scenario.Clients), sharesProcesses: s.Placement == Shared}
	c := world.Config{
		Subject:  s.Subject,
		Scenario: s.Scenario,
		Boot:     s.Boot,
		Log:      s.Log,
		Skewed:   s.Skewed,
		Classify: s.Classify,
	}
	if c.Boot == nil {
		c.Boot = st.boot
	}
	if s.Scenario.Kind.IsProbe() {
		c.OnRequest = st.changed.notify
	}
	if st.world, err = create(c); err != nil {
		return nil, err
	}
	st.calls = call.NewRun(s.Scenario, s.Subject, st.world.Now, st.world.Fail)
	for i := range st.clients {
		st.cold = append(st.cold, i)
	}
	return st, nil
}

// play starts the clients that are not running, warms up those in s.cold unless spec.Cold is set,
// and runs the generator. It calls ready() between the warm-up and the generator. The names
// parameter is the counter with which Driver.NewLock numbers its locks.
func (s *stage) play(ctx context.Context, spec RunSpec, names *atomic.Int64, ready func()) error {
	d := &Driver{stage: s, subject: spec.Subject, scenario: spec.Scenario, names: names, ctx: ctx}
	var played error
	err := s.world.Run(ctx, func(ctx context.Context, rt lock.Runtime) {
		d.ctx = ctx
		d.rt = rt
		if !spec.Cold {
			played = d.WarmUp(0, s.cold...)
		}
		// Call ready() even if the warm-up was skipped or has failed. A Lab lets only a few live
		// runs start their clients at a time, and ready() lets the next run begin.
		ready()
		if played == nil {
			played = spec.Play(d)
		}
	})
	if err != nil {
		return err
	}
	// If the run has ended early, return the reason for that, and not the generator's error. The
	// generator's error is then only a consequence.
	return cmp.Or(d.Err(), played)
}

// A clientState is the part of a client's state that is kept when the client crashes.
type clientState struct {
	// process is the client's latest process, which may have crashed. It is nil until the first
	// process runs.
	process *process
	// queued has the tasks that were given to stage.Once while the client was down. The client's
	// next process starts them.
	queued []Task
	// alwaysTask is the task that was given to stage.Always, or nil. Every new process runs that task.
	alwaysTask Task
}

// A process is one life of a client, from its start until it crashes or is stopped. It need not be
// a process of the operating system. It implements world.Client.
type process struct {
	*call.Client
	stage *stage
	// ctx ends with the process. Run sets it.
	ctx context.Context
}

// boot creates the process of a client that has just started or restarted, and opens the subject's
// lock for it. m is the environment that the world provides to that client. boot is the default for
// RunSpec.Boot.
func (s *stage) boot(m world.Machine) (world.Client, error) {
	c, err := s.calls.Start(m)
	return &process{Client: c, stage: s}, err
}

// Run implements world.Client. It makes p the client's current process, starts the tasks that were
// queued while the client was down, and runs the task that was given to stage.Always. It does
// nothing if p has already crashed.
func (p *process) Run(ctx context.Context) {
	p.ctx = ctx
	p.stage.mu.Lock()
	if p.Crashed() {
		p.stage.mu.Unlock()
		return
	}
	state := &p.stage.clients[p.Env().Client]
	queued := state.queued
	always := state.alwaysTask
	state.process = p
	state.queued = nil
	p.stage.mu.Unlock()
	for _, task := range queued {
		p.start(task)
	}
	if always != nil {
		always(ctx, p.Client)
	}
}

// start runs task on a new goroutine of p, and reports whether it did. It does nothing if p is nil
// or has crashed.
func (p *process) start(task Task) bool {
	if p == nil || p.Crashed() {
		return false
	}
	p.Env().Runtime.Go(func() { task(p.ctx, p.Client) })
	return true
}

// Once starts task on the given client. If the client is down, the task starts when the client has
// restarted.
func (s *stage) Once(client int, task Task) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if state := &s.clients[client]; !state.process.start(task) {
		state.queued = append(state.queued, task)
	}
}

// Always starts task on the given client, and starts it again after each restart of the client.
func (s *stage) Always(client int, task Task) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clients[client].alwaysTask = task
	s.clients[client].process.start(task)
}

// flush brings the history of the given locks up to date. It makes every client record each expiry
// or loss of a lease that has happened but has not been recorded yet.
func (s *stage) flush(locks []string) {
	s.mu.Lock()
	clients := slices.Clone(s.clients)
	s.mu.Unlock()
	for _, c := range clients {
		if c.process != nil {
			c.process.Flush(locks)
		}
	}
}
