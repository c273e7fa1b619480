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
)

// A Client is a process that contends for locks, from its start until it crashes or the run ends.
type Client struct {
	run   *Run
	m     world.Machine
	index int
	rt    lock.Runtime
	env   subjects.Env

	mu      sync.Mutex
	locker  subjects.Locker // nil while it is being closed
	closes  int             // number of closes
	dead    bool
	threads []*Thread
	grants  map[subjects.Lease]*Grant
}

// A Thread is one goroutine of a client, and one process in the history. It has at most one call in
// progress, and gets a new process number after a call whose outcome is unknown.
type Thread struct {
	c       *Client
	process int // guarded by c.mu
}

// A Grant is one successful acquire.
type Grant struct {
	c        *Client
	lease    subjects.Lease
	event    history.Event   // client, process, lock, token and number
	requests *requestCounter // of the acquire and the renewals after it

	// Only the holder's thread uses these.
	read       counters // what it has last read from the resource
	dataWrites int64    // how often it has changed the lock's data

	// The rest is guarded by c.mu.
	hold
	renewal renewalState
	release releaseState
	watch   world.Watch
	inner   subjects.Lease // from a reentrant acquire
	times   Times
}

// hold is what the history says so far about the validity of a grant.
type hold struct {
	from      time.Duration // true time from which it is recorded
	until     time.Duration // the end of validity as last seen, on the client's clock
	bounded   bool          // until is set
	lastPoll  time.Duration // in true time
	confirmed time.Duration // the last subjects.Report.Confirmed that was recorded
	expired   bool          // the validity has ended and was not resumed
	ended     bool          // released, or reported lost
	abandoned bool          // its holder will not release it
}

// renewalState describes the renewals of a grant that are in progress.
type renewalState struct {
	running, manual int           // how many there are, and how many of them a Step asked for
	open            bool          // an invoke is recorded, and its return is not
	overlap         bool          // there was more than one at a time
	start           time.Duration // when the first began
	requestsBefore  int32         // the request count at that time
	reportedAt      time.Duration // the time of the last renewal event from another process
}

// releaseState describes the release of a grant, by its holder or by closing its client.
type releaseState struct {
	invoked, returned bool
	process           int
	irregular         bool // it interrupted a renewal or came too late, and may need more requests
}

// Times are the true times of the calls that began and ended a grant. Each is 0 until it has happened.
type Times struct {
	// Asked and Granted are the start and the end of the acquire.
	Asked, Granted time.Duration
	// Releasing and Released are the start and the end of the release.
	Releasing, Released time.Duration
	// Piped reports that the lock is a program that does not time its calls, so that the times include the
	// pipe to it.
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

// Env returns the client's index, runtime, clocks and settings. The caller must not modify it.
func (c *Client) Env() *subjects.Env { return &c.env }

// Choose draws a number in [0, n) from a named stream of the run's seed.
func (c *Client) Choose(stream string, n uint64) uint64 { return c.m.Choose(stream, n) }

// Crashed reports whether the client has crashed.
func (c *Client) Crashed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.dead
}

// Locker returns the client's locker, or nil while it is being closed.
func (c *Client) Locker() subjects.Locker {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.locker
}

// Role returns the role of the client's current locker.
func (c *Client) Role() subjects.Role {
	if p, ok := c.Locker().(subjects.RolePlayer); ok {
		return p.Role()
	}
	return subjects.Role{}
}

// record adds an event, unless the client has crashed.
func (c *Client) record(e history.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.dead {
		c.run.Note(e)
	}
}

// nextProcess gives the thread a new process number, because its last operation may still take effect.
func (t *Thread) nextProcess() {
	p := t.c.run.newProcess()
	t.c.mu.Lock()
	t.process = p
	t.c.mu.Unlock()
}

// liveGrants returns the unreleased grants, oldest first. c.mu must be held.
func (c *Client) liveGrants() []*Grant {
	return slices.SortedFunc(maps.Values(c.grants), func(a, b *Grant) int {
		return cmp.Compare(a.event.Grant, b.event.Grant)
	})
}

// forgetIfDone removes a grant that will have no more events: it was released, or abandoned and
// reported lost, and no renewal is in progress. c.mu must be held.
func (g *Grant) forgetIfDone() {
	over := g.release.returned || g.abandoned && g.ended
	if over && g.renewal.running == 0 {
		delete(g.c.grants, g.lease)
	}
}

// ownTimes replaces start and end with the times that the client's program has reported, and reports whether
// it has reported both.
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
func (g *Grant) Lease() subjects.Lease { return g.lease }

// Shared reports whether the grant is a reader's.
func (g *Grant) Shared() bool { return g.event.Mode == history.Shared }

// GrantState is a snapshot of a Grant. For a program, it is as of its last message.
type GrantState struct {
	Times
	// Valid reports that the holder has not released it, and knows of no expiry or loss.
	Valid, Expired, Lost bool
	// Reentered reports that the lease has an inner one.
	Reentered bool
}

// State returns what the history says about g so far.
func (g *Grant) State() GrantState {
	g.c.mu.Lock()
	defer g.c.mu.Unlock()
	return GrantState{Times: g.times, Valid: g.holds(), Expired: g.expired, Lost: g.ended && !g.release.invoked, Reentered: g.inner != nil}
}

// holds reports whether the client holds the lock by g, as far as it knows. c.mu must be held.
func (g *Grant) holds() bool { return !g.ended && !g.expired && !g.c.dead }

// locked calls f with c.mu held.
func (c *Client) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// eventOf returns an event of the grant.
func (g *Grant) eventOf(op history.Op, phase history.Phase) history.Event {
	e := g.event
	e.Op, e.Phase = op, phase
	return e
}
