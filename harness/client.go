package harness

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// client is one incarnation of a client: a process that contends for locks until it crashes
// or the run ends.
type client struct {
	run   *run
	m     machine
	index int
	rt    lock.Runtime
	env   subjects.Env

	mu      sync.Mutex
	locker  subjects.Locker // nil while it is being closed
	closed  int             // number of closes
	running *lockTasks      // of the current lock
	dead    bool
	tasks   []*task
	grants  map[subjects.Lease]*grant
}

// task is one goroutine of a client. It is a process of the history: it has one open call at
// a time, and gets a new number after a call with an unknown outcome.
type task struct {
	c       *client
	process int // guarded by c.mu
}

// start creates a client with its lock. It fails only if the subject refuses the settings.
func (r *run) start(index int, m machine) (*client, error) {
	c := &client{run: r, m: m, index: index, env: m.env(), grants: map[subjects.Lease]*grant{}}
	c.env.Observe = observer{c}
	c.env.Fail = func(err error) {
		if !c.died() {
			r.fail(fmt.Errorf("client %s: %w", ownerName(index), err))
		}
	}
	if r.ops != nil {
		c.env.Store = r.ops.logged(index, c.env.Store)
	}
	c.env.Store = r.counting(c.env.Store)
	c.rt = c.env.Runtime
	c.newTask()
	var err error
	c.locker, err = c.open()
	return c, err
}

func (c *client) newTask() *task {
	t := &task{c: c, process: c.run.rec.newProcess()}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tasks = append(c.tasks, t)
	return t
}

// loop takes turns until ctx or the runtime ends. Other goroutines that use the client end
// with the runtime.
func (c *client) loop(ctx context.Context) {
	first := c.tasks[0]
	if c.run.scenario.Moves != nil {
		first.turns(ctx)
		return
	}
	if !first.playOpening(ctx) {
		return
	}
	if c.run.promises.NoRetake && c.chance("parallel", c.run.scenario.Workload.Parallel) {
		for range 1 + c.m.choose("parallel/tasks", 2) {
			c.rt.Go(func() { c.newTask().loop(ctx) })
		}
	}
	first.loop(ctx)
}

// record adds an event, unless the client has crashed.
func (c *client) record(e history.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.dead {
		c.run.rec.add(e)
	}
}

// event returns an event of the task without details.
func (t *task) event(op history.Op, phase history.Phase) history.Event {
	t.c.mu.Lock()
	defer t.c.mu.Unlock()
	return history.Event{Client: t.c.index, Process: t.process, Op: op, Phase: phase}
}

// renewProcess gives the task a new process number, because the last operation of the old one
// may still take effect.
func (t *task) renewProcess() {
	p := t.c.run.rec.newProcess()
	t.c.mu.Lock()
	t.process = p
	t.c.mu.Unlock()
}

func (c *client) died() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.dead
}

// locked returns the client's lock, or nil while it is being closed.
func (c *client) locked() subjects.Locker {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.locker
}

// byClose is the detail of a release that was part of a close.
const byClose = "by close"

// close closes the lock while other goroutines may use it, and opens another. The close
// releases the client's grants, but does not report the results.
func (t *task) close(ctx context.Context) {
	c := t.c
	c.mu.Lock()
	closer, ok := c.locker.(subjects.Closer)
	if !ok || c.dead {
		c.mu.Unlock()
		return
	}
	c.locker = nil
	c.closed++
	e := history.Event{Client: c.index, Process: t.process, Op: history.OpClose, Phase: history.Invoke}
	c.run.rec.add(e)
	live := c.live()
	c.mu.Unlock()
	var given []*grant
	for _, g := range live {
		if g.endBy(e.Process, history.OpRelease, history.Invoke) {
			given = append(given, g)
		}
	}

	asked, requests := t.c.run.counted(ctx)
	err := closer.Close(asked)
	for _, g := range given {
		g.returned(history.Info, byClose, 0)
	}
	e.Phase, e.Requests = history.OK, requests.sent()
	if err != nil {
		e.Phase, e.Detail = history.Info, err.Error()
	}
	c.record(e)
	c.running.closed(e.Process)
	c.reopen()
}

// reopen opens a new lock for a client that was closed.
func (c *client) reopen() {
	locker, err := c.open()
	if err != nil {
		c.run.fail(fmt.Errorf("open c%d again: %w", c.index, err))
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.locker = locker
	for _, t := range c.tasks {
		t.process = c.run.rec.newProcess()
	}
}

// inspect asks who holds a lock, and records the call.
func (t *task) inspect(ctx context.Context, i int) {
	inspector, ok := t.c.locked().(subjects.Inspector)
	if !ok {
		return
	}
	e := t.event(history.OpInspect, history.Invoke)
	e.Lock = t.c.run.locks[i]
	t.c.record(e)
	asked, requests := t.c.run.counted(ctx)
	owner, token, err := describe(asked, inspector, e.Lock)
	e.Phase, e.Requests = history.OK, requests.sent()
	switch {
	case err != nil:
		e.Phase, e.Detail = history.Fail, err.Error()
	default:
		e.Holder, e.Token = ownerIndex(owner)+1, token
	}
	t.c.record(e)
}

// ownerName and ownerIndex convert between the index of a client and its owner name.
func ownerName(index int) string { return "c" + strconv.Itoa(index) }

func ownerIndex(owner string) int {
	if len(owner) > 1 && owner[0] == 'c' {
		if i, err := strconv.Atoi(owner[1:]); err == nil {
			return i
		}
	}
	return -1
}

// observer records the renewals of a lock.
type observer struct{ c *client }

func (o observer) RenewInvoked(l subjects.Lease) { o.renew(l, history.Invoke, "") }

func (o observer) RenewReturned(l subjects.Lease, err error, lost bool) {
	switch {
	case err == nil:
		o.renew(l, history.OK, "")
	case lost:
		o.renew(l, history.Fail, err.Error())
	default:
		o.renew(l, history.Info, err.Error())
	}
}

// renew records a renewal if its grant is known. A lock may begin one before Acquire has
// returned. Missing renewals make the checks weaker, but never wrong.
func (o observer) renew(l subjects.Lease, phase history.Phase, detail string) {
	if g := o.c.renewed(l, phase, detail); g != nil {
		g.follow()
	}
}

func (c *client) renewed(l subjects.Lease, phase history.Phase, detail string) *grant {
	c.mu.Lock()
	defer c.mu.Unlock()
	g := c.grants[l]
	if g == nil || c.dead {
		return nil
	}
	if phase == history.Invoke {
		g.renewInvoked()
	} else {
		g.renewReturned(phase, detail)
	}
	return g
}

// renewInvoked records a renewal. If another one is in progress it ends that with an unknown
// outcome, because a later return cannot be assigned to either. It is called with c.mu held.
func (g *grant) renewInvoked() {
	g.renewals++
	if g.renewals > 1 {
		g.overlap = true
		g.recordRenew(history.Info, "another one began", 0)
	} else {
		g.overlap, g.before, g.begun = false, g.requests.Load(), g.c.run.rec.now()
	}
	g.recordRenew(history.Invoke, "", 0)
}

// renewReturned records the end of a renewal, with its requests if there was no other at the
// same time. It is called with c.mu held.
func (g *grant) renewReturned(phase history.Phase, detail string) {
	if g.renewals == 0 {
		return // it began before its grant was known
	}
	g.renewals--
	switch {
	case g.overlap && g.renewals > 0: // another one is still in progress
	case g.overlap:
		g.recordRenew(history.Info, "the last of several", 0)
	case phase != history.OK: // interrupted, or it may have needed more requests
		g.recordRenew(phase, detail, 0)
	default:
		g.recordRenew(phase, detail, g.requests.since(g.begun, g.before))
	}
	g.drop()
}

func (g *grant) recordRenew(phase history.Phase, detail string, requests int32) {
	if g.renewing == (phase == history.Invoke) {
		return
	}
	g.renewing = phase == history.Invoke
	e := g.event
	e.Op, e.Phase, e.Detail, e.Requests = history.OpRenew, phase, detail, requests
	e.Renews = phase == history.Invoke && g.byHand.Load() == 0
	if r, ok := g.lease.(subjects.Remote); ok {
		g.renewedAt = max(g.renewedAt, g.from, g.reportedRenewal(r.Report(), phase))
		g.c.run.rec.addAt(g.renewedAt, e)
		return
	}
	g.c.run.rec.add(e)
}

// reportedRenewal returns when a renewal began or ended that another process has just reported. That may
// have been some time ago.
func (g *grant) reportedRenewal(r subjects.Report, phase history.Phase) time.Duration {
	now, at := g.c.run.rec.now(), r.By
	if phase == history.Invoke {
		at = r.At
	}
	if t, ok := g.c.m.passed(at, now); ok {
		return t
	}
	return now
}
