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
	// A program can answer in two ways: from what it already knows, or by asking its lock library.
	// confirmed is the time of the latest query to which the library itself answered that the
	// lease is valid. It is 0 if there has been no such answer.
	confirmed := r.Report().Confirmed
	g.poll()
	if err != nil || confirmed == 0 {
		return err
	}
	began := g.c.m.TrueAt(confirmed)
	g.c.mu.Lock()
	defer g.c.mu.Unlock()
	// Record the library's answer as an OpAsk event, unless an earlier Refresh has done so. The
	// checker takes the event as proof that the current hold lasted until the time of the query. So
	// ignore a query from before that hold began (g.heldSince). An answer after the deadline is recorded too,
	// because a caller may trust it.
	if !g.ended && !g.c.dead && confirmed > g.confirmedAt && began >= g.heldSince {
		g.confirmedAt = confirmed
		e := g.eventOf(history.OpAsk, history.OK)
		e.TTL = 1 // a positive TTL means valid; the real time left is unknown
		e.Confirmed = true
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
	// The event has no field for the answer of Valid. Instead, the checker takes a positive TTL to
	// mean "valid", so adjust the TTL if Remaining and Valid disagree.
	if asker.Valid() {
		e.TTL = max(e.TTL, 1)
	} else {
		e.TTL = min(e.TTL, 0)
	}
	g.c.record(e)
}

// askAfterLoss queries a program about a lease that the program has reported as lost. If the
// program now says that the lease is valid, the hold can resume. For example, the lock is a leader
// election, and c0 loses the leadership. Later c0 is elected again, without a new acquire.
//
// askAfterLoss does nothing unless the lease is a program's, and its hold has ended.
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
		// Polls skip a lease that is marked as lost (g.ended), but still look at an expired one. So
		// mark the lease as expired. The next poll then resumes the hold, unless the lease's
		// deadline has passed.
		g.ended = false
		g.expired = true
	}
	g.c.mu.Unlock()
	if again {
		g.startWatch()
	}
}

// access sends a message from the holder to the protected resource, and runs f at the moment when
// the message arrives there.
//
// If the lease is in this process, the access uses the lease's Lost context, as a careful user of
// the lock would. So the access is canceled if the lock reports a loss. An access for a program is
// never canceled.
func (g *Grant) access(f func()) error {
	ctx := g.lease.Lost()
	if _, remote := g.lease.(subjects.Remote); remote {
		ctx = context.Background()
	}
	// A program does not access the resource itself, so this method does it on the program's
	// behalf. But a paused program could make no access. So first call Refresh, which blocks until
	// the program runs again. The access then happens even if the lease has ended during the pause,
	// like that of a real holder that was paused just before it wrote.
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
		// SetData changes the value only in the client. The value reaches the store with a later
		// renewal or the release, so record only the invoke of the write here.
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
