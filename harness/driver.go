package harness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/wire"
)

// Driver is a Script's access to its clients and its world. It is safe for concurrent use by the tasks of
// the script. All times are true times.
type Driver struct {
	run     *run
	live    *liveRun // nil in the simulator
	rt      lock.Runtime
	ctx     context.Context
	inject  func(f fault.Fault, fired func()) (end func() error, err error)
	names   *atomic.Int64
	server  string
	changed notifier // after every change of an Acquisition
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
// after each change of an Acquisition, and after Notify.
func (d *Driver) Until(limit time.Duration, done func() bool) bool {
	deadline := d.Now() + limit
	over := func() bool { return d.Err() != nil || done() || d.Now() >= deadline }
	for !over() && d.changed.wait(d.rt, deadline-d.Now(), over) {
	}
	return done()
}

// Notify makes the calls of Until test their conditions again.
func (d *Driver) Notify() { d.changed.notify() }

// NewLock returns a lock name that the Lab has not used.
func (d *Driver) NewLock() string { return fmt.Sprintf("lock-%06d", d.names.Add(1)) }

// Inject starts a fault now, or arms a targeted one, as live.Targets.Inject and sim.World.Inject do. If the
// fault cannot be injected here, the error says why and wraps errors.ErrUnsupported.
func (d *Driver) Inject(f fault.Fault, fired func()) (end func() error, err error) {
	if f.Kind == fault.ClockOffset && d.run.subject.Program != nil {
		if err := d.live.slots[f.Target].program.clockError(); err != nil {
			return nil, err
		}
	}
	return d.inject(f, fired)
}

// LosePackets is like Inject, for packet loss below TCP; see live.Proxy.AddPacketLoss.
func (d *Driver) LosePackets(client int, perMille int64) (end func() error, err error) {
	if d.live == nil || !d.live.logsAtProxies {
		return nil, unsupported("there is no real TCP connection between the client and the store")
	}
	add := func(n int64) error {
		for _, p := range d.live.slots[client].proxies {
			p.AddPacketLoss(n)
		}
		return nil
	}
	return func() error { return add(-perMille) }, add(perMille)
}

// Disconnect is like Inject, for a client whose connections are reset and whose new ones are refused, as during
// a restart of the server. In the simulator, each of its requests is reset.
func (d *Driver) Disconnect(client int) (end func() error, err error) {
	if d.live == nil {
		next := fault.Fault{Kind: fault.TargetedReset, Target: client}
		next.Selector = fault.Selector{Moment: fault.Sent, Nth: 1}
		var disarm func() error
		var arm func()
		arm = func() { disarm, err = d.inject(next, arm) }
		arm()
		return func() error { return disarm() }, err
	}
	proxies := d.live.slots[client].proxies
	if len(proxies) == 0 {
		return nil, unsupported("there is no proxy between the client and the store")
	}
	for _, p := range proxies {
		p.RefuseDials()
		p.ResetAll()
	}
	return func() (err error) {
		for _, p := range proxies {
			err = errors.Join(err, p.AllowDials())
		}
		return err
	}, nil
}

// Restart replaces the process of each given client, and warms the new ones up.
func (d *Driver) Restart(outage time.Duration, clients ...int) error {
	for _, client := range clients {
		end, err := d.inject(fault.Fault{Kind: fault.Crash, Target: client}, nil)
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
	return slices.DeleteFunc(d.run.requests.Since(since), func(r wire.Request) bool {
		return r.Client != client || r.Background || r.Op == "Wait" || r.Opaque && r.Reply == ""
	})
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
		ctx, cancel := context.WithTimeout(d.ctx, startupTime)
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
func (d *Driver) CheckExclusion(locks ...string) linearizability.Property {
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

func (d *Driver) play(script func(*Driver) error) error {
	if err := d.WarmUp(0, allClients(d.run.scenario)...); err != nil {
		return err
	}
	return script(d)
}

// WarmUp lets each given client acquire and release a lock of its own. It fails if one cannot, or bypasses its proxy.
// outage is for how long faults may keep a client from the server.
func (d *Driver) WarmUp(outage time.Duration, clients ...int) error {
	from, limit := d.Now(), outage+warmUpTime+time.Duration(len(clients))*time.Second
	var all []*Acquisition
	for _, client := range clients {
		all = append(all, d.Acquire(client, d.NewLock()))
	}
	for _, a := range all {
		var err error
		switch granted := a.Wait(limit); {
		case d.Err() != nil:
			return d.Err()
		case !granted:
			err = errors.Join(errors.New("a client cannot acquire a free lock"), a.Err())
		case d.run.sendsRequests && len(d.Requests(a.client, from)) == 0:
			err = errBypassed
		}
		if err != nil {
			return fmt.Errorf("%w: %w", ErrSetup, err)
		}
		_ = a.Release(limit) // the lease can expire while other processes start
	}
	return nil
}
