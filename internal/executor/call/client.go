package call

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// A Client is one process that contends for locks, from its start until it crashes or the run ends.
// After a restart, the same client index belongs to a new Client.
type Client struct {
	run *Run
	// m is the simulated or real machine on which the client runs.
	m world.Machine
	// index is the client's number in the history, from 0.
	index int
	// rt is the client's runtime. It provides the client's own clock, and starts its goroutines.
	rt lock.Runtime
	// env is the environment with which the client opens its locker.
	env subject.Env

	// mu guards the fields below, and the changing state of the client's threads and grants.
	mu sync.Mutex
	// locker is the client's instance of the lock library. It is nil from the start of a close
	// until a new locker has been opened.
	locker subject.Locker
	// closes is the number of times that a thread has begun to close the locker.
	closes int
	// dead is set when the client crashes. The client's calls are not recorded after the crash.
	dead bool
	// threads has all threads that NewThread has returned.
	threads []*Thread
	// grants maps each lease to its Grant, for as long as more events may be recorded about the
	// grant; see forgetIfDone.
	grants map[subject.Lease]*Grant
}

// A Thread is one goroutine of a client. It has at most one call in progress.
type Thread struct {
	c *Client
	// process is the process number under which the thread's calls are recorded. It changes whenever
	// the thread's next call may overlap an earlier one, for example after a call whose outcome is
	// unknown; see nextProcess and reopen. It is guarded by c.mu.
	process int
}

// A Grant is the result of one successful acquire: the lease that the lock returned, and what has
// been recorded about that lease.
type Grant struct {
	c     *Client
	lease subject.Lease
	// event is the template for the grant's events. It has the client, the process number, the
	// lock, the mode, the fencing token and the number of the grant.
	event history.Event
	// requests counts the store requests of the acquire, and of the renewals that follow it.
	requests *requestCounter

	// lastRead has the values that the holder last read from the protected resource. Only the holder's
	// thread uses this field.
	lastRead counters
	// dataWrites counts how often the holder has set the data that is stored with the lock. Only
	// the holder's thread uses it.
	dataWrites int64

	// c.mu guards the embedded struct "hold" and all fields after it.
	hold
	renewal renewalState
	release releaseState
	// watch has the functions that stop and restart the background polling of the lease; see
	// startWatch.
	watch world.Watch
	// inner is the lease that the holder got by acquiring a reentrant lock a second time, or nil.
	inner subject.Lease
	times Times
}

// A hold is what has been recorded so far about the time in which a grant is valid. The code that
// updates it is in hold.go.
type hold struct {
	// heldSince is the true time at which the hold began, or last resumed after an expiry.
	heldSince time.Duration
	// lastDeadline is the lease's deadline as of the last poll, on the client's clock.
	lastDeadline time.Duration
	// hasDeadline reports that the lease has a deadline. Otherwise lastDeadline has no meaning.
	hasDeadline bool
	// lastPoll is the true time at which the lease's state was last read. For a program's lease, it
	// is the time of the program's report; see leaseSnapshot.at.
	lastPoll time.Duration
	// confirmedAt is used only for a program's lease. It is the time, on the client's clock, of the
	// latest query to which the program's lock library answered that the lease is valid. Grant.Refresh
	// records each such answer, and uses this field to avoid recording one twice.
	confirmedAt time.Duration
	// expired reports that the deadline has passed. The flag is cleared if the lease becomes valid
	// again.
	expired bool
	// ended reports that a release has begun, or that the lock has reported the lease as lost. An
	// expiry does not set this flag, because an expired lease may become valid again.
	ended bool
	// abandoned reports that the holder is leaving the lease to expire, and will not release it.
	abandoned bool
}

// renewalState describes the renewals of a grant that are in progress. There can be several, for
// example an explicit renewal and one that the lock makes in the background.
type renewalState struct {
	// running is the number of renewals that the lock has begun and not finished. It includes the
	// explicit renewals.
	running int
	// manual is the number of explicit renewals (history.OpExtend) that are in progress.
	manual int
	// open reports that the history has the invoke of a renewal, but not yet its return.
	open bool
	// overlap reports that two renewals have been in progress at once. The lock does not say which
	// of them returns first, so their outcomes are recorded as unknown. The flag is cleared when a
	// renewal begins while no other is in progress.
	overlap bool
	// start is the true time at which the first of the running renewals began.
	start time.Duration
	// requestsBefore is the count in Grant.requests when the first of the running renewals began.
	requestsBefore int32
	// reportedAt is the true time of the grant's latest renewal event in the history. It is used
	// only for a program's lease, whose renewal events get the times that the program reports. The
	// next such event is recorded no earlier than this time, so that the events stay in order.
	reportedAt time.Duration
}

// releaseState describes the release of a grant. Either the holder releases the grant, or a close
// of the client's locker does.
type releaseState struct {
	// invoked reports that the release has begun.
	invoked bool
	// returned reports that the release has returned.
	returned bool
	// process is the process number under which the release is recorded.
	process int
	// irregular reports that the release began during a renewal, or after the lease had expired or
	// been lost. The history normally has the number of requests that a release sent, to show what
	// a release costs. An irregular release may need extra requests, so that count is left out.
	irregular bool
}

// Times are the true times of the acquire and the release of a grant. A time is 0 if its event has
// not happened yet.
type Times struct {
	// Asked and Granted are the start and the end of the acquire.
	Asked, Granted time.Duration
	// Releasing and Released are the start and the end of the release.
	Releasing, Released time.Duration
	// Piped reports that the subject is a program that does not time its own calls. This package
	// has then measured the times from outside, so they include the time that messages spent in the
	// pipes to and from the program.
	Piped bool
}

// NewThread returns a thread for one more goroutine of the client.
func (c *Client) NewThread() *Thread {
	t := &Thread{c: c, process: c.run.newProcess()}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.threads = append(c.threads, t)
	return t
}

// Env returns the client's index, runtime, clocks and settings. The caller must not modify them.
func (c *Client) Env() *subject.Env { return &c.env }

// Choose returns a random number in [0, n) that is derived from the run's seed. The stream
// parameter names the kind of choice. Each name has its own sequence of numbers, so that making more
// choices of one kind does not change the choices of another.
func (c *Client) Choose(stream string, n uint64) uint64 { return c.m.Choose(stream, n) }

// Crashed reports whether the client has crashed.
func (c *Client) Crashed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.dead
}

// Locker returns the client's locker. It returns nil from the start of a close until a new locker
// has been opened.
func (c *Client) Locker() subject.Locker {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.locker
}

// Role returns the restrictions on what this client may do in a random run, for example that it
// never waits for the lock. A locker declares them by implementing subjects.RolePlayer. For any
// other locker, Role returns the zero Role, which has no restrictions.
func (c *Client) Role() subjects.Role {
	if p, ok := c.Locker().(subjects.RolePlayer); ok {
		return p.Role()
	}
	return subjects.Role{}
}

// record adds e to the history, unless the client has crashed. c.mu must not be held.
func (c *Client) record(e history.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.dead {
		c.run.Note(e)
	}
}

// nextProcess gives the thread a new process number, which it needs after a call whose outcome is
// unknown. Such a call may still take effect, so it overlaps the thread's later calls. Calls that
// overlap must have different process numbers.
func (t *Thread) nextProcess() {
	p := t.c.run.newProcess()
	t.c.mu.Lock()
	t.process = p
	t.c.mu.Unlock()
}

// liveGrants returns the grants about which more events may be recorded, oldest first. c.mu must be
// held.
func (c *Client) liveGrants() []*Grant {
	return slices.SortedFunc(maps.Values(c.grants), func(a, b *Grant) int {
		return cmp.Compare(a.event.Grant, b.event.Grant)
	})
}

// forgetIfDone removes g from Client.grants if no more events will be recorded about g. Client.mu
// must be held.
func (g *Grant) forgetIfDone() {
	// A grant is over when its release has returned. A grant that the holder leaves to expire
	// (g.abandoned) has no release, and is over when the lock has reported the lease as lost. In
	// both cases, keep g while a renewal is running, because its return has yet to be recorded.
	over := g.release.returned || g.abandoned && g.ended
	if over && g.renewal.running == 0 {
		delete(g.c.grants, g.lease)
	}
}

// ownTimes replaces *start and *end with the times that a program has measured for its own call,
// converted to true time. A time that the program did not report is left unchanged. The result says
// whether the program reported both times.
func (c *Client) ownTimes(own subjects.CallTimes, start, end *time.Duration) bool {
	if own.Start != 0 {
		*start = c.m.TrueAt(own.Start)
	}
	if own.End != 0 {
		*end = c.m.TrueAt(own.End)
	}
	return own.Start != 0 && own.End != 0
}

// Lease returns the lease that was granted.
func (g *Grant) Lease() subject.Lease { return g.lease }

// Shared reports whether the lock was granted in shared mode.
func (g *Grant) Shared() bool { return g.event.Mode == history.Shared }

// A GrantState is a snapshot of a Grant. If the subject is a program, it shows the state that the
// program last reported.
type GrantState struct {
	Times
	// Valid reports that the holder has not crashed, has not begun to release the lease, and knows
	// of no expiry or loss.
	Valid bool
	// Expired reports that the lease has run out by the holder's own clock.
	Expired bool
	// Lost reports that the lock has told the holder that the lease is lost, and that no release
	// has begun since.
	Lost bool
	// Reentered reports that the holder has acquired the lock a second time, and has not yet
	// released that inner lease.
	Reentered bool
}

// State returns what has been recorded about g so far. It does not poll the lease.
func (g *Grant) State() GrantState {
	g.c.mu.Lock()
	defer g.c.mu.Unlock()
	return GrantState{
		Times:     g.times,
		Valid:     g.holds(),
		Expired:   g.expired,
		Lost:      g.ended && !g.release.invoked,
		Reentered: g.inner != nil,
	}
}

// holds reports whether the client believes that g still gives it the lock. Client.mu must be held.
func (g *Grant) holds() bool { return !g.ended && !g.expired && !g.c.dead }

// locked calls f with c.mu held.
func (c *Client) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// eventOf returns an event about g with the given operation and phase. It does not record the
// event.
func (g *Grant) eventOf(op history.Op, phase history.Phase) history.Event {
	e := g.event
	e.Op, e.Phase = op, phase
	return e
}
