package executor

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
)

// A Driver takes the steps of a generator. It is safe for concurrent use by the tasks that Go starts. All times are
// true times.
type Driver struct {
	*stage
	subject  subjects.Subject
	scenario scenario.Scenario
	rt       lock.Runtime
	ctx      context.Context
	names    *atomic.Int64 // lock names used so far

	faults  sync.Mutex // guards the rest
	firings []sim.Firing
	healed  time.Duration // when the plan was over
}

// World returns the world in which the script is played.
func (d *Driver) World() world.World { return d.world }

// Server returns the name and version of the server.
func (d *Driver) Server() string { return d.world.Server() }

// Settings returns the lease settings of the clients.
func (d *Driver) Settings() subjects.Settings { return d.scenario.Settings(0) }

// Err returns why the run has ended early, or nil: its context has ended, or the subject cannot be tested.
func (d *Driver) Err() error { return context.Cause(d.ctx) }

// Context returns a context that ends with the run.
func (d *Driver) Context() context.Context { return d.ctx }

// Now returns the time since the start of the run.
func (d *Driver) Now() time.Duration { return d.world.Now() }

// Stalled returns for how long the host has failed to run the harness or a client since a time.
func (d *Driver) Stalled(since time.Duration) time.Duration { return d.world.Stalled(since) }

// Random returns a uniformly distributed duration from 0 to limit.
func (d *Driver) Random(limit time.Duration) time.Duration {
	return time.Duration(d.rt.Uint64() % uint64(limit+1))
}

// Go starts a task, and returns a function that waits for it.
func (d *Driver) Go(f func()) (join func()) { return d.rt.Go(f) }

// Sleep waits for t, and reports whether the run goes on.
func (d *Driver) Sleep(t time.Duration) bool { return d.rt.Sleep(d.ctx, t) == nil }

// Until waits until done returns true, for at most limit, and reports whether it did. done is called again
// after each change of an Acquisition, after Notify, and in a probe after each change of a request.
func (d *Driver) Until(limit time.Duration, done func() bool) bool {
	for deadline := d.Now() + limit; ; {
		changed := d.changed.signal(d.ctx)
		if done() {
			return true
		}
		if d.Err() != nil || d.Now() >= deadline {
			return false
		}
		_ = d.rt.Sleep(changed, deadline-d.Now())
	}
}

// Timer returns a function that gives what is left of limit, which begins now. The time in which the host
// stalls does not count.
func (d *Driver) Timer(limit time.Duration) (left func() time.Duration) {
	from := d.Now()
	deadline := from + limit
	return func() time.Duration {
		if now := d.Now(); now >= deadline {
			deadline = from + limit + min(d.Stalled(from), timing.MaxStretch(limit))
			if deadline > now {
				deadline = max(deadline, now+timing.MinStretch(limit))
			}
		}
		return deadline - d.Now()
	}
}

// Await is like Until, but the time in which the host stalls does not count.
func (d *Driver) Await(limit time.Duration, done func() bool) bool {
	timer := d.Timer(limit)
	for left := limit; left > 0 && d.Err() == nil; left = timer() {
		if d.Until(left, done) {
			return true
		}
	}
	return done()
}

// Notify makes the calls of Until test their conditions again.
func (d *Driver) Notify() { d.changed.notify() }

// Note adds an event to the history; see call.Run.Note.
func (d *Driver) Note(e history.Event) { d.calls.Note(e) }

// NewLock returns a lock name that no script has used on the server. All have the same length.
func (d *Driver) NewLock() string { return fmt.Sprintf("lock-%06d", d.names.Add(1)) }

// HasServer reports whether the lock has a server, and its requests are logged.
func (d *Driver) HasServer() bool { return d.world.Requests() != nil && !d.TracesFiles() }

// TracesFiles reports whether the clients' system calls on their shared directory are logged as requests.
func (d *Driver) TracesFiles() bool {
	l, ok := d.world.(*world.Live)
	return ok && l.TracesFiles()
}

// SendsRequests reports whether the lock has a server, or was seen to make file calls. It may do neither, and
// use a semaphore of the kernel, for example.
func (d *Driver) SendsRequests() bool {
	return d.HasServer() || d.TracesFiles() && d.world.Requests().Last() > 0
}

// Log returns all requests that the clients have sent since a time.
func (d *Driver) Log(since time.Duration) []wire.Request {
	if !d.SendsRequests() {
		return nil
	}
	return d.world.Requests().Since(since)
}

// Requests returns the requests that a client has sent since a time, without those that maintain a connection
// or wait for a change. In an encrypted or unknown protocol, each write that got a reply is a request.
func (d *Driver) Requests(client int, since time.Duration) []wire.Request {
	return slices.DeleteFunc(d.Log(since), func(r wire.Request) bool {
		idle, partial := r.Background || r.Op == "Wait", r.Opaque && r.Reply == ""
		return r.Client != client || idle || partial
	})
}

// Abandon keeps the Lab from reusing the clients, which may have calls in progress.
func (d *Driver) Abandon() { d.abandoned.Store(true) }

func (d *Driver) simulated() bool { return scenario.Simulated(d.scenario.Backend) }

// Baseline returns a raw conditional write on a new record, through the proxy of client 0; see
// backend.Connection.Baseline. The caller must call hangUp. If the backend has none, the error wraps
// errors.ErrUnsupported.
func (d *Driver) Baseline() (write func() error, hangUp func(), err error) {
	l, ok := d.world.(*world.Live)
	if !ok {
		return nil, nil, fault.UnsupportedError("the simulator has no baseline")
	}
	connection, err := l.Connect()
	if err != nil {
		return nil, nil, err
	}
	var swap backend.Swap
	err = fault.UnsupportedError("this backend has no baseline")
	if connection.Baseline != nil {
		swap, err = connection.Baseline(d.ctx, d.NewLock())
	}
	if err != nil {
		connection.Close()
		return nil, nil, err
	}
	return func() error {
		ctx, cancel := context.WithTimeout(d.ctx, limits.StartupTime)
		defer cancel()
		return swap(ctx, []byte("baseline"))
	}, connection.Close, nil
}
