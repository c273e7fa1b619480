package harness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/wire"
)

// Driver is the executor of a Script: its access to the clients and the world. It is safe for concurrent
// use by the tasks of the script. All times are true times.
type Driver struct {
	run    *run
	live   *liveRun   // nil in the simulator
	sim    *sim.World // nil in the live world
	rt     lock.Runtime
	ctx    context.Context
	lab    *Lab
	server string
	// clients is the number of the script's clients. In the simulator, one more runs the script.
	clients int

	mu        sync.Mutex
	firings   []sim.Firing
	abandoned bool
}

// Server returns the name and version of the server.
func (d *Driver) Server() string { return d.server }

// Settings returns the lease settings of the clients.
func (d *Driver) Settings() subjects.Settings { return d.run.scenario.Settings(0) }

// Err returns why the run has ended early, or nil: its context has ended, or the subject cannot be tested.
func (d *Driver) Err() error {
	if d.ctx.Err() != nil {
		return context.Cause(d.ctx)
	}
	return d.run.failure()
}

// Now returns the time since the start of the run.
func (d *Driver) Now() time.Duration { return d.run.rec.now() }

// Random returns a uniformly distributed duration from 0 to limit.
func (d *Driver) Random(limit time.Duration) time.Duration {
	return time.Duration(d.rt.Uint64() % uint64(limit+1))
}

// Go starts a task, and returns a function that waits for it.
func (d *Driver) Go(f func()) (join func()) { return d.rt.Go(f) }

// Sleep waits for t, and reports whether the run goes on.
func (d *Driver) Sleep(t time.Duration) bool {
	return d.Err() == nil && d.rt.Sleep(context.Background(), t) == nil && d.Err() == nil
}

// Until waits until done returns true, for at most limit, and reports whether it did. done is called again
// after each change of an Acquisition, after Notify, and in a probe after each change of a request.
func (d *Driver) Until(limit time.Duration, done func() bool) bool {
	deadline := d.Now() + limit
	over := func() bool { return d.Err() != nil || done() || d.Now() >= deadline }
	for !over() && d.run.changed.wait(d.rt, deadline-d.Now(), over) {
	}
	return done()
}

// Notify makes the calls of Until test their conditions again.
func (d *Driver) Notify() { d.run.changed.notify() }

// NewLock returns a lock name that the Lab has not used. All have the same length.
func (d *Driver) NewLock() string { return fmt.Sprintf("lock-%06d", d.lab.names.Add(1)) }

// Restart replaces the process of each given client, and warms the new ones up.
func (d *Driver) Restart(outage time.Duration, clients ...int) error {
	for _, client := range clients {
		end, err := d.Inject(fault.Fault{Effect: fault.Crash, Target: client}, nil)
		if err == nil {
			err = end()
		}
		if err != nil {
			return err
		}
	}
	return d.WarmUp(outage, clients...)
}

// Requests returns the requests that a client has sent since a time, without those that maintain a connection
// or wait for a change. In an encrypted or unknown protocol, each write that got a reply is a request.
func (d *Driver) Requests(client int, since time.Duration) []wire.Request {
	return slices.DeleteFunc(d.Log(since), func(r wire.Request) bool {
		return r.Client != client || r.Background || r.Op == "Wait" || r.Opaque && r.Reply == ""
	})
}

// Log returns all requests that the clients have sent since a time.
func (d *Driver) Log(since time.Duration) []wire.Request {
	return slices.DeleteFunc(d.run.requests.Since(since), func(r wire.Request) bool { return r.Client >= d.clients })
}

// SendsRequests reports whether the lock has a server.
func (d *Driver) SendsRequests() bool { return d.run.sendsRequests }

// Abandon keeps the Lab from reusing the clients, which may have calls in progress.
func (d *Driver) Abandon() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.abandoned = true
}

// Baseline returns a raw conditional write on a new record, through the proxy of client 0; see
// backend.Connection.Baseline. The caller must call hangUp. If the backend has none, the error wraps
// errors.ErrUnsupported.
func (d *Driver) Baseline() (write func() error, hangUp func(), err error) {
	if d.live == nil {
		return nil, nil, unsupported("the simulator has no baseline")
	}
	via := ""
	if proxies := d.live.slots[0].proxies; len(proxies) > 0 {
		via = proxies[0].Addr()
	}
	connection, err := d.live.instance.Connect(d.ctx, 0, via)
	if err != nil {
		return nil, nil, err
	}
	var swap backend.Swap
	err = unsupported("this backend has no baseline")
	if connection.Baseline != nil {
		swap, err = connection.Baseline(d.ctx, d.NewLock())
	}
	if err != nil {
		connection.Close()
		return nil, nil, err
	}
	return func() error {
		ctx, cancel := context.WithTimeout(d.ctx, history.StartupTime)
		defer cancel()
		return swap(ctx, []byte("baseline"))
	}, connection.Close, nil
}

// Stalled returns for how long the host has failed to run the harness or a client since a time.
func (d *Driver) Stalled(since time.Duration) time.Duration {
	if d.live == nil {
		return 0
	}
	return d.live.stalls.stalledSince(since)
}

// CheckExclusion checks the history of the given locks for mutual exclusion, and forgets it. The script must
// have ended their acquisitions, unless the run has ended.
func (d *Driver) CheckExclusion(locks ...string) verdict.Property {
	for i := range d.run.scenario.Clients {
		if c := d.run.dispatcher.client(i); c != nil {
			c.flushGrantsOf(locks)
		}
	}
	h := d.run.rec.extract(locks)
	p := d.run.params(d.Now())
	p.HealAt = p.End
	return linearizability.CheckExclusion(p, h)
}

// flushGrantsOf is like flushGrants, for the given locks.
func (c *client) flushGrantsOf(locks []string) {
	c.mu.Lock()
	grants := c.liveGrants()
	c.mu.Unlock()
	for _, g := range grants {
		if slices.Contains(locks, g.event.Lock) {
			g.update(g.snapshot().asFinal())
		}
	}
}

// warmUpTime is how long a client may need for its first turn, which includes the start of its process.
const warmUpTime = 2 * history.StartupTime

// WarmUp lets each given client acquire and release a lock of its own, so that it is connected and has loaded
// what it needs. If one cannot, or bypasses its proxy, the error wraps ErrSetup. outage is for how long faults
// may keep a client from the server.
func (d *Driver) WarmUp(outage time.Duration, clients ...int) error {
	from, limit := d.Now(), outage+warmUpTime+time.Duration(len(clients))*time.Second
	var all []*Acquisition
	for _, client := range clients {
		all = append(all, d.Acquire(client, d.NewLock()))
	}
	for _, a := range all {
		err := d.firstTurn(a, limit, outage > 0)
		if err == nil && d.run.sendsRequests && len(d.Requests(a.client, from)) == 0 {
			err = ErrBypassed
		}
		if d.Err() != nil {
			return d.Err()
		}
		if err != nil {
			return fmt.Errorf("%w: %w", ErrSetup, err)
		}
		d.Note(history.Event{Op: history.OpStart, Phase: history.Info, Client: a.client})
	}
	return nil
}

// ErrBypassed means that a lock does not depend on the requests that pass through its client's proxy.
var ErrBypassed = errors.New("the lock is granted without the client's proxy, so no fault reaches it; " +
	"connect only to the server address that the harness gives, or use the backend none")

// firstTurn awaits and releases a. If disturbed is set, the release may fail. A process that starts is slow, so a
// lease can expire, or a request time out and leave one behind. It then takes a new lock: whether the old one
// becomes free is for a script to show.
func (d *Driver) firstTurn(a *Acquisition, limit time.Duration, disturbed bool) error {
	const attempts = 3
	for attempt := 1; ; attempt, a = attempt+1, d.Acquire(a.client, d.NewLock()) {
		// A process that starts on a busy host gets the time back for which it was stalled.
		if from := d.Now(); !a.Wait(limit) && !a.Wait(d.Stalled(from)) {
			if works, err := d.whyNoGrant(a); !works || attempt == attempts {
				return err
			}
			continue
		}
		switch err := a.Release(limit); {
		case err == nil || disturbed || attempt == attempts && errors.Is(err, lock.ErrLost): // a script shows what the loss does
			return nil
		case errors.Is(err, errNoReturn):
			return errors.New("a release does not return, even without faults")
		case attempt == attempts:
			return fmt.Errorf("every release fails, even without faults: %w", err)
		}
	}
}

// whyNoGrant returns the error for a first acquire that failed, and whether a try of a new lock works. A waiting
// acquire may hide the store's error behind its retries, and the try does not.
func (d *Driver) whyNoGrant(a *Acquisition) (works bool, _ error) {
	const text = "a single client cannot acquire the lock without faults"
	err := a.Err()
	_ = a.Release(history.StartupTime) // the try shows whether it hangs
	try := d.Start(a.client, d.NewLock(), subjects.Options{Try: true})
	d.Until(history.StartupTime, func() bool { return try.Status().Phase != Waiting })
	tryErr := try.Err()
	works = try.Granted() && try.Release(history.StartupTime) == nil
	for _, err := range []error{tryErr, err} {
		if err != nil && !errors.Is(err, lock.ErrHeld) {
			return works, fmt.Errorf("%s: %w", text, err)
		}
	}
	if tryErr != nil {
		return false, errors.New("a lock that nobody has used is refused as held; check that the adapter passes the lock's name to the library")
	}
	return works, errors.New(text)
}
