package call

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/subjects"
)

// Refresh queries a program about its lease, and records what has changed. If its lock confirms the lease, that is
// recorded as a query of the validity. Refresh blocks while the program is paused, and returns an error if there is
// no response; the previous one then still counts. A lease in this process needs no query.
func (g *Grant) Refresh(ctx context.Context) error {
	r, remote := g.lease.(subjects.Remote)
	if !remote {
		return nil
	}
	err := r.Check(ctx)
	confirmed := r.Report().Confirmed
	g.poll()
	if err != nil || confirmed == 0 {
		return err
	}
	began := g.c.m.TrueAt(confirmed)
	g.c.mu.Lock()
	defer g.c.mu.Unlock()
	if g.holds() && confirmed > g.confirmed && began >= g.from {
		g.confirmed = confirmed
		e := g.eventOf(history.OpAsk, history.OK)
		e.TTL, e.NotBefore = 1, int64(began)
		g.c.run.add(e)
	}
	return nil
}

// ask queries the lease in every way that it offers, and records the answers.
func (g *Grant) ask(ctx context.Context) {
	g.askAfterLoss(ctx)
	if g.lease.Lost().Err() == nil {
		_ = g.Refresh(ctx)
	}
	asker, ok := g.lease.(subjects.ValidityChecker)
	if !g.poll() || !ok {
		return
	}
	e := g.eventOf(history.OpAsk, history.OK)
	e.NotBefore = int64(g.c.run.now())
	e.TTL = asker.Remaining()
	if asker.Valid() {
		e.TTL = max(e.TTL, 1)
	} else {
		e.TTL = min(e.TTL, 0)
	}
	g.c.record(e)
}

// askAfterLoss queries a lost lease of a program, which may call it valid again, as a leader does that is
// elected anew. Once the client has another lease of that name, the answer may be about that.
func (g *Grant) askAfterLoss(ctx context.Context) {
	r, remote := g.lease.(subjects.Remote)
	if !remote || g.poll() {
		return
	}
	if r.Check(ctx) != nil || r.Lost().Err() != nil {
		return
	}
	g.c.mu.Lock()
	replaced := slices.ContainsFunc(g.c.liveGrants(), func(o *Grant) bool { return o != g && o.event.Lock == g.event.Lock })
	again := !g.release.invoked && !g.c.dead && !replaced
	if again {
		g.ended, g.expired = false, true // the next poll resumes the hold, unless its deadline has passed
	}
	g.c.mu.Unlock()
	if again {
		g.startWatch()
	}
}

// access makes a round trip to the protected resource, and runs f there. A holder in another process commits to the
// access when it is queried. If it is paused first, it makes the access afterwards, whatever has happened to the lease.
func (g *Grant) access(f func()) error {
	ctx := g.lease.Lost()
	if _, remote := g.lease.(subjects.Remote); remote {
		ctx = context.Background()
	}
	if err := g.Refresh(ctx); err != nil {
		return err
	}
	return g.c.m.Access(ctx, func() {
		g.poll()
		f()
	})
}

// loadData reads and records the data stored with the lock, if the run uses it.
func (g *Grant) loadData() {
	if k, ok := g.lease.(subjects.DataCarrier); ok && g.c.run.scenario.Data {
		value, _ := strconv.ParseInt(string(k.Data()), 10, 64) // empty for a new lock
		g.recordData(history.OpLoad, history.OK, value)
	}
}

// storeData sets the lock's data to a unique value. It does nothing for a shared holder.
func (g *Grant) storeData() {
	if k, ok := g.lease.(subjects.DataCarrier); ok && g.c.run.scenario.Data && g.event.Mode == history.Exclusive {
		g.dataWrites++
		g.recordData(history.OpStore, history.Invoke, g.dataValue())
		k.SetData(strconv.AppendInt(nil, g.dataValue(), 10))
	}
}

// dataValue returns the value that the holder stored last.
func (g *Grant) dataValue() int64 { return g.event.Grant*1000 + g.dataWrites }

func (g *Grant) recordData(op history.Op, phase history.Phase, value int64) {
	e := g.event
	e.Op, e.Phase, e.Value = op, phase, value
	g.c.record(e)
}

// inspect looks up the holder of a lock, if the subject can.
func (t *Thread) inspect(ctx context.Context, name string) (err error) {
	c := t.c
	inspector, ok := c.Locker().(subjects.Inspector)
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
		e.Phase, e.Detail = history.Fail, err.Error()
	} else {
		e.Phase, e.Holder, e.Token = history.OK, world.OwnerIndex(owner), token
	}
	c.record(e)
	return err
}
