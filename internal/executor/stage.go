package executor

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

// notifier wakes tasks that wait for a condition. It works in both worlds, because a task waits by
// sleeping on its runtime.
type notifier struct {
	mu   sync.Mutex
	next context.Context // canceled by the next notify; nil if nobody waits
	wake context.CancelFunc
}

func (n *notifier) notify() {
	n.mu.Lock()
	wake := n.wake
	n.next, n.wake = nil, nil
	n.mu.Unlock()
	if wake != nil {
		wake()
	}
}

// signal returns a context that ends with the next notify, or with ctx. That must be the same in all calls.
func (n *notifier) signal(ctx context.Context) context.Context {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.next == nil {
		n.next, n.wake = context.WithCancel(ctx)
	}
	return n.next
}

// A Task runs on a goroutine of a client, and so is paused and killed with it. Its context ends with the process.
type Task func(context.Context, *call.Client)

// A stage is a world with its clients, on which scripts are played one after another.
type stage struct {
	world     world.World
	calls     *call.Run
	changed   notifier
	shared    bool  // the clients share processes
	cold      []int // the clients that need a warm-up before the next script
	abandoned atomic.Bool

	mu      sync.Mutex
	clients []clientState
}

// newStage returns a stage for s, whose world create returns.
func newStage(s Script, create func(world.Config) (world.World, error)) (st *stage, err error) {
	st = &stage{clients: make([]clientState, s.Scenario.Clients), shared: s.Placement == Shared}
	c := world.Config{Subject: s.Subject, Scenario: s.Scenario, Boot: s.Boot, Log: s.Log, Skewed: s.Skewed, Classify: s.Classify}
	if c.Boot == nil {
		c.Boot = st.boot
	}
	if s.Scenario.Probe != nil {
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

// play starts the clients, calls ready, and plays a script. names counts the lock names that have been used.
func (s *stage) play(ctx context.Context, script Script, names *atomic.Int64, ready func()) error {
	d := &Driver{stage: s, subject: script.Subject, scenario: script.Scenario, names: names, ctx: ctx}
	var played error
	err := s.world.Run(ctx, func(ctx context.Context, rt lock.Runtime) {
		d.ctx, d.rt = ctx, rt
		if !script.Cold {
			played = d.WarmUp(0, s.cold...)
		}
		ready()
		if played == nil {
			played = script.Play(d)
		}
	})
	if err != nil {
		return err
	}
	return cmp.Or(d.Err(), played) // if the run has ended early, any other error is a consequence
}

// clientState is what a stage knows of a client.
type clientState struct {
	process *process // the latest, or nil before the first
	queued  []Task   // wait for the next process
	always  Task     // runs in every process
}

// process is a client of the subject's lock, as a world.Client.
type process struct {
	*call.Client
	stage *stage
	ctx   context.Context
}

func (s *stage) boot(m world.Machine) (world.Client, error) {
	c, err := s.calls.Start(m)
	return &process{Client: c, stage: s}, err
}

// Run starts the tasks that have waited for the process.
func (p *process) Run(ctx context.Context) {
	p.ctx = ctx
	p.stage.mu.Lock()
	if p.Crashed() {
		p.stage.mu.Unlock()
		return
	}
	state := &p.stage.clients[p.Env().Client]
	queued, always := state.queued, state.always
	state.process, state.queued = p, nil
	p.stage.mu.Unlock()
	for _, task := range queued {
		p.start(task)
	}
	if always != nil {
		always(ctx, p.Client)
	}
}

// start starts a task and returns true, unless p is nil or has crashed.
func (p *process) start(task Task) bool {
	if p == nil || p.Crashed() {
		return false
	}
	p.Env().Runtime.Go(func() { task(p.ctx, p.Client) })
	return true
}

// Once starts a task on a client, or on its next process if it is down.
func (s *stage) Once(client int, task Task) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if state := &s.clients[client]; !state.process.start(task) {
		state.queued = append(state.queued, task)
	}
}

// Always starts a task on a client, and again whenever that has restarted.
func (s *stage) Always(client int, task Task) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clients[client].always = task
	s.clients[client].process.start(task)
}

// flush brings the history of the holds of some locks up to date.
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
