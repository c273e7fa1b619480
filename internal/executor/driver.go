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
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
	"github.com/lockproof/lockproof/sim"
)

// A Driver is what a generator uses to act on a run: to start calls of the clients, to inject
// faults, to wait, and to look at the requests that the clients have sent. Lab.Run creates one
// Driver for each run.
//
// A Driver is safe for concurrent use by the goroutines that its Go method starts. All its times
// are true times, which no clock fault affects.
type Driver struct {
	// stage is the world together with its running clients. A later run may reuse the stage.
	*stage
	subject  subjects.Subject
	scenario scenario.Scenario
	// rt starts the generator's goroutines and lets them sleep. No fault affects this runtime.
	rt lock.Runtime
	// ctx ends when the run ends.
	ctx context.Context
	// names counts the lock names that NewLock has returned. Runs on one server share the
	// counter.
	names *atomic.Int64

	// faultsMu guards the fields below.
	faultsMu sync.Mutex
	// firings lists the faults that were given to Inject and have fired.
	firings []sim.Firing
	// healedAt is the time by which the faults of the scenario's plan are over. It is 0 until the
	// method PlayPlan sets it.
	healedAt time.Duration
}

// World returns the world in which the run is played.
func (d *Driver) World() world.World { return d.world }

// Server returns the name and version of the server.
func (d *Driver) Server() string { return d.world.Server() }

// Settings returns the lease settings of client 0. The other clients have the same settings, unless
// the scenario gives each client its own.
func (d *Driver) Settings() subject.Settings { return d.scenario.Settings(0) }

// Err returns nil while the run goes on. If the run has ended early, Err returns the reason: either
// the context of Lab.Run has ended, or the subject cannot be tested.
func (d *Driver) Err() error { return context.Cause(d.ctx) }

// Context returns a context that ends with the run.
func (d *Driver) Context() context.Context { return d.ctx }

// Now returns the true time, which counts from the creation of the world.
func (d *Driver) Now() time.Duration { return d.world.Now() }

// Stalled returns the total length of the stalls since the given time. A stall is a period in which
// the host failed to run the executor or a client. The result is always 0 in the simulator.
func (d *Driver) Stalled(since time.Duration) time.Duration { return d.world.Stalled(since) }

// Random returns a uniformly distributed duration from 0 to limit.
func (d *Driver) Random(limit time.Duration) time.Duration {
	return time.Duration(d.rt.Uint64() % uint64(limit+1))
}

// Go runs f on a new goroutine of the generator, and returns a function that waits until f has
// returned. A generator must not use the go statement, because the simulator can schedule only the
// goroutines that it has started itself.
func (d *Driver) Go(f func()) (join func()) { return d.rt.Go(f) }

// Sleep waits for the duration t. It returns false if the run ends first.
func (d *Driver) Sleep(t time.Duration) bool { return d.rt.Sleep(d.ctx, t) == nil }

// Until waits until done() is true, and reports whether that happened within the given limit and
// before the run ended. Until does not poll. It tests the condition again whenever an Acquisition
// changes or Notify is called. In a probe, it also does so whenever a request is sent, delivered or
// answered.
func (d *Driver) Until(limit time.Duration, done func() bool) bool {
	for deadline := d.Now() + limit; ; {
		// Get the signal before testing the condition. A change just after the test then still ends
		// the sleep below.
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

// Timer starts a countdown from limit, and returns a function that tells how much time is left.
// Time in which the host stalls does not count, because the lock cannot make progress during a
// stall. Stalls extend the countdown by at most about timing.MaxStretch, so that the countdown ends
// even on an overloaded host.
func (d *Driver) Timer(limit time.Duration) (left func() time.Duration) {
	from := d.Now()
	deadline := from + limit
	return func() time.Duration {
		if now := d.Now(); now >= deadline {
			deadline = from + limit + min(d.Stalled(from), timing.MaxStretch(limit))
			// If stalls have extended the countdown, leave at least timing.MinStretch. Each time the
			// countdown runs out, the line above calls d.Stalled, which is slow. A series of tiny
			// extensions would repeat that call again and again.
			if deadline > now {
				deadline = max(deadline, now+timing.MinStretch(limit))
			}
		}
		return deadline - d.Now()
	}
}

// Await is like Until, but time in which the host stalls does not count toward the limit; see
// Timer.
func (d *Driver) Await(limit time.Duration, done func() bool) bool {
	timer := d.Timer(limit)
	for left := limit; left > 0 && d.Err() == nil; left = timer() {
		if d.Until(left, done) {
			return true
		}
	}
	return done()
}

// Notify makes all waiting calls of Until and Await test their conditions again. A generator calls
// it after it has changed a variable of its own that such a condition reads.
func (d *Driver) Notify() { d.changed.notify() }

// Note adds an event to the history; see call.Run.Note.
func (d *Driver) Note(e history.Event) { d.calls.Note(e) }

// NewLock returns a lock name that no run has used on the server.
//
// The number in the name is padded with zeros, so that no name is a prefix of another. That matters
// because a request is matched to its lock by searching its text for the name. A search for
// "lock-1" would also find the requests for "lock-12".
func (d *Driver) NewLock() string { return fmt.Sprintf("lock-%06d", d.names.Add(1)) }

// HasServer reports whether the clients' requests to a store are logged. The store need not be a
// real server: the calls of a lock.Store count too, even in the simulator. HasServer is false for
// an external subject on a backend without a network, such as a program that locks files.
func (d *Driver) HasServer() bool { return d.world.Requests() != nil && !d.TracesFiles() }

// TracesFiles reports whether the clients' system calls on files are logged as requests. That is
// possible only if the clients share a directory instead of a server.
func (d *Driver) TracesFiles() bool {
	l, ok := d.world.(*world.Live)
	return ok && l.TracesFiles()
}

// SendsRequests reports whether the generator can see any requests of the lock. It is true if
// HasServer is true, or if a system call on a file has been logged. It is false, for example, for a
// lock that uses a semaphore of the kernel.
func (d *Driver) SendsRequests() bool {
	return d.HasServer() || d.TracesFiles() && d.world.Requests().Last() > 0
}

// Log returns all requests that the clients have sent since the given time, in the order of
// sending. It returns nil unless SendsRequests is true.
func (d *Driver) Log(since time.Duration) []wire.Request {
	if !d.SendsRequests() {
		return nil
	}
	return d.world.Requests().Since(since)
}

// Requests returns the requests that one client has sent since the given time. It leaves out
// requests that only maintain a connection, requests that wait for a record to change, and entries
// of the log that may be only a part of a request.
func (d *Driver) Requests(client int, since time.Duration) []wire.Request {
	return slices.DeleteFunc(d.Log(since), func(r wire.Request) bool {
		idle := r.Background || r.Op == "Wait"
		// If the protocol is encrypted or unknown (r.Opaque), the log has an entry for each write
		// to the connection. A write without a reply may be only a part of a request, so leave that
		// write out.
		partial := r.Opaque && r.Reply == ""
		return r.Client != client || idle || partial
	})
}

// Abandon keeps the Lab from reusing the clients for a later run. A generator calls it when it
// stops early, because the clients may then still have calls in progress.
func (d *Driver) Abandon() { d.abandoned.Store(true) }

func (d *Driver) simulated() bool { return scenario.Simulated(d.scenario.Backend) }

// Baseline lets a benchmark time a bare write to the store, for comparison with an acquire. It
// opens a connection through the proxy of client 0, and creates a new record.
//
// Each call of the returned write function makes one conditional write (a compare-and-swap) to
// that record, without any lock library. The caller must call hangUp to close the connection. If
// the backend offers no conditional write, the error wraps errors.ErrUnsupported.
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
