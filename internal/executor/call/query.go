package call

// This file has the calls that do not change who holds a lock. They query a lease's validity,
// access the protected resource or the data that is stored with the lock, or look up the holder.

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/locktest/subject"
)

// Refresh asks a program for the current state of its lease, and records what has changed. It does
// nothing for a lease in this process, whose state can be read at any time.
//
// Refresh blocks while the program is paused. If the program does not respond, Refresh returns an
// error, and the program's previous report remains in force.
func (g *Grant) Refresh(ctx context.Context) error {
	r, remote := g.lease.(subjects.Remote)
	if !remote {
		return nil
	}
	err := r.Check(ctx)
	// "confirmed" is when the adapter last asked the lock library and was told that the lease is
	// valid. It is 0 if that has never happened: an adapter may answer without asking the library.
	confirmed := r.Report().Confirmed
	g.poll()
	if err != nil || confirmed == 0 {
		return err
	}
	began := g.c.m.TrueAt(confirmed)
	g.c.mu.Lock()
	defer g.c.mu.Unlock()
	// Record the library's answer as an OpAsk event, but only once. Ignore the answer if the
	// library was asked before the current hold began.
	if g.holds() && confirmed > g.confirmed && began >= g.from {
		g.confirmed = confirmed
		e := g.eventOf(history.OpAsk, history.OK)
		e.TTL = 1 // a positive TTL means valid; the real time left is unknown
		e.NotBefore = int64(began)
		g.c.run.add(e)
	}
	return nil
}

// ask performs an invocation with OpAsk: it finds out whether the lease is valid, and records the
// answers. For a remote lease, it queries the program. For a lease that is a
// subject.ValidityChecker, it calls Remaining and Valid.
func (g *Grant) ask(ctx context.Context) {
	g.askAfterLoss(ctx)
	if g.lease.Lost().Err() == nil {
		_ = g.Refresh(ctx)
	}
	asker, ok := g.lease.(subject.ValidityChecker)
	if !g.poll() || !ok {
		return
	}
	e := g.eventOf(history.OpAsk, history.OK)
	e.NotBefore = int64(g.c.run.now())
	e.TTL = asker.Remaining()
	// The sign of TTL records the answer of Valid: it is positive exactly if the lease is valid.
	if asker.Valid() {
		e.TTL = max(e.TTL, 1)
	} else {
		e.TTL = min(e.TTL, 0)
	}
	g.c.record(e)
}

// askAfterLoss queries a program about a lease that the program has reported as lost. If the
// program now says that the lease is valid, the hold can resume. That happens, for example, when a
// former leader is elected again.
func (g *Grant) askAfterLoss(ctx context.Context) {
	r, remote := g.lease.(subjects.Remote)
	if !remote || g.poll() {
		return
	}
	if r.Check(ctx) != nil || r.Lost().Err() != nil {
		return
	}
	g.c.mu.Lock()
	// If the client has another grant of the same lock, the program's answer may be about that
	// grant, and must be ignored.
	replaced := slices.ContainsFunc(g.c.liveGrants(), func(o *Grant) bool { return o != g && o.event.Lock == g.event.Lock })
	again := !g.release.invoked && !g.c.dead && !replaced
	if again {
		// Treat the lease as expired instead of lost, because only an expired lease is polled
		// further. The next poll resumes the hold, unless the lease's deadline has passed.
		g.ended = false
		g.expired = true
	}
	g.c.mu.Unlock()
	if again {
		g.startWatch()
	}
}

// access sends a message from the holder to the protected resource, and runs f at the moment when
// the message arrives there. A holder in this process cancels the access if the lock reports the
// lease as lost.
func (g *Grant) access(f func()) error {
	ctx := g.lease.Lost()
	if _, remote := g.lease.(subjects.Remote); remote {
		ctx = context.Background()
	}
	// A program does not access the resource itself, so this method does it on the program's
	// behalf. Wait for the program to answer a query first, so that a pause of the program delays
	// the access. The access then happens even if the lease has ended during the pause.
	if err := g.Refresh(ctx); err != nil {
		return err
	}
	return g.c.m.Access(ctx, func() {
		// If the lease has ended, the history must show that before it shows the access.
		g.poll()
		f()
	})
}

// loadData reads the data that is stored with the lock, and records its value. It does nothing
// unless the lock can store data and the scenario uses that feature.
func (g *Grant) loadData() {
	if k, ok := g.lease.(subject.DataCarrier); ok && g.c.run.scenario.Data {
		value, _ := strconv.ParseInt(string(k.Data()), 10, 64) // a new lock has no data, which counts as 0
		g.recordData(history.OpLoad, history.OK, value)
	}
}

// storeData gives the lease a new value for the data that is stored with the lock. It does nothing
// unless the lock can store data, the scenario uses that feature, and the grant is exclusive.
func (g *Grant) storeData() {
	if k, ok := g.lease.(subject.DataCarrier); ok && g.c.run.scenario.Data && g.event.Mode == history.Exclusive {
		g.dataWrites++
		// Record an invoke without a return, because the value reaches the store only with a later
		// renewal or the release.
		g.recordData(history.OpStore, history.Invoke, g.dataValue())
		k.SetData(strconv.AppendInt(nil, g.dataValue(), 10))
	}
}

// dataValue returns the value that storeData last set for this grant. The value combines the number
// of the grant with the number of the write, so that the checker can tell which write a later
// holder has read. For example, the third write under grant 14 has the value 14003.
func (g *Grant) dataValue() int64 { return g.event.Grant*1000 + g.dataWrites }

// recordData records an OpLoad or OpStore event with the given value.
func (g *Grant) recordData(op history.Op, phase history.Phase, value int64) {
	e := g.event
	e.Op, e.Phase = op, phase
	e.Value = value
	g.c.record(e)
}

// inspect asks the locker who holds the lock called name, and records the call and its answer. It
// returns errors.ErrUnsupported if the locker has no such call.
func (t *Thread) inspect(ctx context.Context, name string) (err error) {
	c := t.c
	inspector, ok := c.Locker().(subject.Inspector)
	if !ok {
		return errors.ErrUnsupported
	}
	e := history.Event{Client: c.index, Lock: name, Op: history.OpInspect, Phase: history.Invoke}
	c.locked(func() { e.Process = t.process })
	c.record(e)
	ctx, requests := c.run.health.countRequests(ctx)
	owner, token, err := inspector.Inspect(ctx, name)
	e.Requests = requests.sent()
	if err != nil {
		e.Phase = history.Fail
		e.Detail = err.Error()
	} else {
		e.Phase = history.OK
		e.Holder = world.OwnerIndex(owner)
		e.Token = token
	}
	c.record(e)
	return err
}
