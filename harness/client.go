package harness

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/lockproof/lockproof/harness/scenario"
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

	mu     sync.Mutex
	locker subjects.Locker // nil while it is being closed
	closes int             // number of closes
	dead   bool
	tasks  []*task
	grants map[subjects.Lease]*grant
}

// task is one goroutine of a client, and one process in the history. It has at most one call in
// progress, and gets a new process number after a call whose outcome is unknown.
type task struct {
	c       *client
	process int // guarded by c.mu
}

// start creates a client with its lock. It fails only if the subject refuses the settings.
func (r *run) start(index int, m machine) (*client, error) {
	c := &client{run: r, m: m, index: index, env: m.env(), grants: map[subjects.Lease]*grant{}}
	c.env.Observe = renewalRecorder{c}
	c.env.Fail = func(err error) {
		if !c.crashed() {
			r.fail(fmt.Errorf("client %s: %w", ownerName(index), err))
		}
	}
	if sm, ok := m.(*simMachine); ok && r.subject.UsesOracle {
		c.env.Oracle = oracle{c, sm.w}
	}
	c.env.Store = r.withCounting(c.env.Store)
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
	if c.run.dispatcher != nil {
		c.run.dispatcher.serve(ctx, c)
		return
	}
	first := c.tasks[0]
	if !first.playOpening(ctx) {
		return
	}
	if c.run.promises.NoRetake && c.habit() != scenario.Solitary && c.chance("parallel", c.run.scenario.Workload.Parallel) {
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

// nextProcess gives the task a new process number, because its last operation may still take effect.
func (t *task) nextProcess() {
	p := t.c.run.rec.newProcess()
	t.c.mu.Lock()
	t.process = p
	t.c.mu.Unlock()
}

func (c *client) crashed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.dead
}

// currentLocker returns the client's locker, or nil while it is being closed.
func (c *client) currentLocker() subjects.Locker {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.locker
}

// role returns the role of the client's current locker.
func (c *client) role() subjects.Role {
	if p, ok := c.currentLocker().(subjects.RolePlayer); ok {
		return p.Role()
	}
	return subjects.Role{}
}

// byClose is the detail of a release that was part of a close.
const byClose = "by close"

// close closes the locker, which other goroutines may be using, and opens another. Closing releases
// the client's grants but does not report the outcomes.
func (t *task) close(ctx context.Context) {
	c := t.c
	exit := c.role().ExitAfterClose
	c.mu.Lock()
	closer, ok := c.locker.(subjects.Closer)
	if !ok || c.dead {
		c.mu.Unlock()
		return
	}
	c.locker = nil
	c.closes++
	e := history.Event{Client: c.index, Process: t.process, Op: history.OpClose, Phase: history.Invoke}
	c.run.rec.add(e)
	live := c.liveGrants()
	c.mu.Unlock()
	var released []*grant
	for _, g := range live {
		if g.endBy(e.Process, history.OpRelease, history.Invoke) {
			released = append(released, g)
		}
	}

	callCtx, requests := t.c.run.countRequests(ctx)
	err := closer.Close(callCtx)
	for _, g := range released {
		g.recordRelease(history.Info, byClose, 0)
	}
	e.Phase, e.Requests = history.OK, requests.sent()
	if err != nil {
		e.Phase, e.Detail = history.Info, err.Error()
	}
	c.record(e)
	if exit {
		c.m.die(c.randomDuration("exit/for", c.run.scenario.TTL.D()))
		_ = c.rt.Sleep(context.Background(), forever)
	}
	c.reopen()
}

// open opens a lock for the client.
func (c *client) open() (subjects.Locker, error) {
	if c.run.subject.Program != nil {
		return c.m.launch(c.env)
	}
	return c.run.subject.New(c.env)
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

// inspect looks up the holder of lock i, and records the call.
func (t *task) inspect(ctx context.Context, i int) {
	t.c.mu.Lock()
	inspector, ok := t.c.locker.(subjects.Inspector)
	t.c.mu.Unlock()
	if !ok {
		return
	}
	e := t.event(history.OpInspect, history.Invoke)
	e.Lock = t.c.run.locks[i]
	t.c.record(e)
	callCtx, requests := t.c.run.countRequests(ctx)
	owner, token, err := inspectHolder(callCtx, inspector, e.Lock)
	e.Phase, e.Requests = history.OK, requests.sent()
	switch {
	case err != nil:
		e.Phase, e.Detail = history.Fail, err.Error()
	default:
		e.Holder, e.Token = holderOf(owner), token
	}
	t.c.record(e)
}

// ownerName and ownerIndex convert between the index of a client and its owner name. A subject may
// append a slash and any text to that name.
func ownerName(index int) string { return "c" + strconv.Itoa(index) }

func ownerIndex(owner string) int {
	owner, _, _ = strings.Cut(owner, "/")
	if len(owner) > 1 && owner[0] == 'c' {
		if i, err := strconv.Atoi(owner[1:]); err == nil {
			return i
		}
	}
	return -1
}

// renewalRecorder records the renewals of a lock.
type renewalRecorder struct{ c *client }

func (o renewalRecorder) RenewInvoked(l subjects.Lease) { o.renew(l, history.Invoke, "") }

func (o renewalRecorder) RenewReturned(l subjects.Lease, err error, lost bool) {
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
// returned.
func (o renewalRecorder) renew(l subjects.Lease, phase history.Phase, detail string) {
	if g := o.c.recordRenewal(l, phase, detail); g != nil {
		g.poll()
	}
}

func (c *client) recordRenewal(l subjects.Lease, phase history.Phase, detail string) *grant {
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

// renewInvoked records the start of a renewal. If another is in progress, that one ends with an
// unknown outcome, because a later return could belong to either. c.mu must be held.
func (g *grant) renewInvoked() {
	g.renewals++
	if g.renewals > 1 {
		g.overlap = true
		g.recordRenew(history.Info, "another one began", 0)
	} else {
		g.overlap, g.requestsBefore, g.renewalStart = false, g.requests.Load(), g.c.run.rec.now()
	}
	g.recordRenew(history.Invoke, "", 0)
}

// renewReturned records the end of a renewal, with its request count if no other renewal overlapped
// it. c.mu must be held.
func (g *grant) renewReturned(phase history.Phase, detail string) {
	if g.renewals == 0 { // it proves no extension from now on, but shows that the lock renews
		g.recordRenew(history.Invoke, "", 0)
		g.recordRenew(history.Info, "it began before its grant was known", 0)
		return
	}
	g.renewals--
	switch {
	case g.overlap && g.renewals > 0: // another one is still in progress
	case g.overlap:
		g.recordRenew(history.Info, "the last of several", 0)
	case phase != history.OK: // interrupted, or it may have needed more requests
		g.recordRenew(phase, detail, 0)
	default:
		g.recordRenew(phase, detail, g.requests.since(g.renewalStart, g.requestsBefore))
	}
	g.forgetIfDone()
}

func (g *grant) recordRenew(phase history.Phase, detail string, requests int32) {
	if g.renewing == (phase == history.Invoke) {
		return
	}
	g.renewing = phase == history.Invoke
	e := g.event
	e.Op, e.Phase, e.Detail, e.Requests = history.OpRenew, phase, detail, requests
	e.Background = phase == history.Invoke && g.manualRenewals.Load() == 0
	if r, ok := g.lease.(subjects.Remote); ok {
		g.renewedAt = max(g.renewedAt, g.from, g.reportedRenewal(r.Report(), phase))
		g.c.run.rec.addAt(g.renewedAt, e)
		return
	}
	g.c.run.rec.add(e)
}

// reportedRenewal returns the true time of the start or end of a renewal that another process has just
// reported. That may be some time ago.
func (g *grant) reportedRenewal(r subjects.Report, phase history.Phase) time.Duration {
	now, at := g.c.run.rec.now(), r.By
	if phase == history.Invoke {
		at = r.At
	}
	if t, ok := g.c.m.reachedAt(at, now); ok {
		return t
	}
	return now
}

// inspectHolder returns the holder of a lock, and its token if the subject reports one.
func inspectHolder(ctx context.Context, i subjects.Inspector, name string) (owner string, token uint64, err error) {
	if d, ok := i.(subjects.Describer); ok {
		return d.Describe(ctx, name)
	}
	owner, err = i.Inspect(ctx, name)
	return owner, 0, err
}

// holderOf returns the client with an owner name, or nil if there is none.
func holderOf(owner string) *int {
	if i := ownerIndex(owner); i >= 0 {
		return &i
	}
	return nil
}
