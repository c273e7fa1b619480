package call

// This file makes and records the calls by which a client gives up a lease: a release, leaving the
// lease to expire, a close of the locker, and an exit of the process.

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// These are the values of history.Event.Detail for a release that was part of another call.
const (
	ByClose     = "by close"     // a close of the locker released the lease
	byDowngrade = "by downgrade" // the holder exchanged its exclusive lease for a shared lease
)

// beginRelease records the invoke of a release under the given process number, and so ends the
// hold. It returns false, and records nothing, if the client has crashed or a release of g has
// already begun.
func (g *Grant) beginRelease(process int) bool {
	// Poll the lease a last time. It may have expired or been lost since the previous poll, and the
	// history must then show that the hold ended before the release.
	v := g.snapshot().asFinal()
	g.c.mu.Lock()
	defer g.c.mu.Unlock()
	if g.c.dead || g.release.invoked {
		return false
	}
	g.apply(v)
	g.release = releaseState{invoked: true, process: process, irregular: g.renewal.running > 0 || !g.holds()}
	g.ended = true
	if g.watch.Stop != nil {
		g.watch.Stop()
	}
	e := g.eventOf(history.OpRelease, history.Invoke)
	e.Process = process
	g.c.run.addAt(max(v.at, g.heldSince), e)
	return true
}

// recordRelease records the return of a release whose invoke was recorded by beginRelease. The
// requests parameter is the number of requests that the release sent to the store, or 0 if that
// number is unknown.
//
// That number is left out of the event if the release was irregular, which means that it began
// during a renewal or after the hold had ended. Such a release may need extra requests, so its
// count does not show what a release normally costs.
func (g *Grant) recordRelease(phase history.Phase, detail string, requests int32) {
	e := g.event
	e.Op = history.OpRelease
	e.Phase = phase
	e.Detail = detail
	g.c.mu.Lock()
	if !g.release.irregular {
		e.Requests = requests
	}
	e.Process = g.release.process
	g.release.returned = true
	g.forgetIfDone()
	g.c.mu.Unlock()
	g.c.record(e)
}

// release releases g, and records the call. If a close of the locker has already released g, this
// method still calls the lease's Release, as a user's deferred call would. That second release is
// not recorded. If the client has crashed, the method does nothing.
func (t *Thread) release(ctx context.Context, g *Grant) error {
	c := t.c
	recorded := g.beginRelease(g.event.Process)
	if !recorded && c.Crashed() {
		return nil
	}
	ctx, requests := c.run.health.countRequests(ctx)
	start := c.run.now()
	err := g.lease.Release(ctx)
	end := c.run.now()
	switch {
	case !recorded:
	case err == nil:
		g.recordRelease(history.OK, "", requests.sent())
		// A lock should not signal a loss after a successful release, so record any such signal for
		// the checker. Do this only for a program, which signals a loss with a message. A lease in
		// this process signals a loss by canceling the context that its Lost method returns. A normal
		// release may cancel that context too, so there a cancellation proves nothing.
		if r, ok := g.lease.(subjects.Remote); ok {
			r.OnLossAfterRelease(func() { c.record(g.eventOf(history.OpLost, history.Info)) })
		}
	case errors.Is(err, lock.ErrLost):
		g.recordRelease(history.Fail, err.Error(), requests.sent())
	default: // the outcome is unknown
		g.recordRelease(history.Info, err.Error(), requests.sent())
		t.nextProcess()
	}
	// If the subject is a program that has timed the release itself, use the program's times. The
	// times measured above also include the delay of the messages to and from the program.
	if timed, ok := g.lease.(subjects.Timed); ok {
		c.ownTimes(timed.ReleaseTimes(), &start, &end)
	}
	c.locked(func() { g.times.Releasing, g.times.Released = start, end })
	return err
}

// abandon marks g as a grant that its holder will not release, so that the lease is left to expire.
// A close of the locker may still release the lease. A generator asks for this with an Invocation
// whose operation is history.OpExpire.
func (g *Grant) abandon() {
	g.poll()
	g.c.mu.Lock()
	defer g.c.mu.Unlock()
	g.abandoned = true
	g.forgetIfDone()
}

// close closes the client's locker, even if other threads are using it, and opens a new locker. If
// Role.ExitAfterClose is set, the process exits instead of opening a new locker, and restarts after
// the given downtime. The method does nothing if the client has crashed, or if the locker has no
// Close method or is being closed already.
//
// Closing a locker releases all its leases, but does not say which of those releases succeeded. So
// each release is recorded with an unknown outcome.
func (t *Thread) close(ctx context.Context, downtime time.Duration) {
	c := t.c
	exit := c.Role().ExitAfterClose
	c.mu.Lock()
	closer, ok := c.locker.(subject.Closer)
	if !ok || c.dead {
		c.mu.Unlock()
		return
	}
	c.locker = nil
	c.closes++
	e := history.Event{Client: c.index, Process: t.process, Op: history.OpClose, Phase: history.Invoke}
	c.run.add(e)
	live := c.liveGrants()
	c.mu.Unlock()

	// The holds end now, because Close may release each lease at any moment from now on.
	var released []*Grant
	for _, g := range live {
		if g.beginRelease(e.Process) {
			released = append(released, g)
		}
	}

	callCtx, requests := t.c.run.health.countRequests(ctx)
	err := closer.Close(callCtx)
	for _, g := range released {
		g.recordRelease(history.Info, ByClose, 0)
	}
	e.Phase = history.OK
	e.Requests = requests.sent()
	if err != nil {
		e.Phase = history.Info
		e.Detail = err.Error()
	}
	c.record(e)
	if exit {
		c.exit(downtime)
	}
	c.reopen()
}

// reopen opens a new locker after a close. If that fails, the run fails.
//
// Every thread gets a new process number, because calls with the same process number must not
// overlap. A thread's call on the old locker may still take effect, and would then overlap that
// thread's calls on the new locker.
func (c *Client) reopen() {
	locker, err := c.m.Open(c.env)
	if err != nil {
		c.run.fail(fmt.Errorf("open c%d again: %w", c.index, err))
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.locker = locker
	for _, t := range c.threads {
		t.process = c.run.newProcess()
	}
}

// exit crashes the client's process, which the world starts again after the given downtime. The
// method blocks until the process has been killed, so that the calling thread makes no further
// calls.
func (c *Client) exit(downtime time.Duration) {
	c.m.Crash(downtime)
	_ = c.rt.Sleep(context.Background(), world.Forever)
}
