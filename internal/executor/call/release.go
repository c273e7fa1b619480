package call

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
)

// The details of a release that was part of another call.
const (
	ByClose     = "by close"
	byDowngrade = "by downgrade"
)

// beginRelease polls a last time, and ends the hold with the invoke of a release by a process. It returns false if the
// client has crashed, or the lock was already released.
func (g *Grant) beginRelease(process int) bool {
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
	g.c.run.addAt(max(v.at, g.from), e)
	return true
}

// recordRelease records the return of a release whose invoke was recorded by beginRelease.
func (g *Grant) recordRelease(phase history.Phase, detail string, requests int32) {
	e := g.event
	e.Op, e.Phase, e.Detail = history.OpRelease, phase, detail
	g.c.mu.Lock()
	if !g.release.irregular {
		e.Requests = requests
	}
	e.Process, g.release.returned = g.release.process, true
	g.forgetIfDone()
	g.c.mu.Unlock()
	g.c.record(e)
}

// release releases g. A grant that the client's close has released is released again, which is not recorded.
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
		// Only a program can signal a loss now: a lease in this process may cancel Lost to show that it was released.
		if r, ok := g.lease.(subjects.Remote); ok {
			r.OnLossAfterRelease(func() { c.record(g.eventOf(history.OpLost, history.Info)) })
		}
	case errors.Is(err, lock.ErrLost):
		g.recordRelease(history.Fail, err.Error(), requests.sent())
	default:
		g.recordRelease(history.Info, err.Error(), requests.sent())
		t.nextProcess()
	}
	if timed, ok := g.lease.(subjects.Timed); ok {
		c.ownTimes(timed.ReleaseTimes(), &start, &end)
	}
	c.locked(func() { g.times.Releasing, g.times.Released = start, end })
	return err
}

// abandon lets a lease expire without a release. Closing the client may still release it.
func (g *Grant) abandon() {
	g.poll()
	g.c.mu.Lock()
	defer g.c.mu.Unlock()
	g.abandoned = true
	g.forgetIfDone()
}

// close closes the locker, which other goroutines may be using, and opens another. Closing releases
// the client's grants but does not report the outcomes.
func (t *Thread) close(ctx context.Context, downtime time.Duration) {
	c := t.c
	exit := c.Role().ExitAfterClose
	c.mu.Lock()
	closer, ok := c.locker.(subjects.Closer)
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
	e.Phase, e.Requests = history.OK, requests.sent()
	if err != nil {
		e.Phase, e.Detail = history.Info, err.Error()
	}
	c.record(e)
	if exit {
		c.exit(downtime)
	}
	c.reopen()
}

// reopen opens a new lock for a client that was closed.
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

// exit ends the process, which starts again after downtime. It blocks until the process has ended.
func (c *Client) exit(downtime time.Duration) {
	c.m.Crash(downtime)
	_ = c.rt.Sleep(context.Background(), world.Forever)
}
