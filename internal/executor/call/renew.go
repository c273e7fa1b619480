package call

import (
	"context"
	"errors"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
)

// renew renews the lease manually, if the lock supports that. The observer records it.
func (g *Grant) renew(ctx context.Context) error {
	r, ok := g.lease.(subjects.Renewer)
	if !ok {
		return errors.ErrUnsupported
	}
	g.c.locked(func() { g.renewal.manual++ })
	err := r.Renew(g.requests.attach(ctx))
	g.c.locked(func() { g.renewal.manual-- })
	if err == nil && g.dataWrites > 0 {
		g.recordData(history.OpStore, history.OK, g.dataValue())
	}
	return err
}

// RenewInvoked implements subjects.Observer.
func (c *Client) RenewInvoked(l subjects.Lease) { c.recordRenewal(l, (*Grant).renewInvoked) }

// RenewReturned implements subjects.Observer.
func (c *Client) RenewReturned(l subjects.Lease, err error, lost bool) {
	c.recordRenewal(l, func(g *Grant) {
		switch {
		case err == nil:
			g.renewReturned(history.OK, "")
		case lost:
			g.renewReturned(history.Fail, err.Error())
		default:
			g.renewReturned(history.Info, err.Error())
		}
	})
}

// recordRenewal calls record with c.mu held, if the grant of l is known. A lock may begin a renewal before Acquire has
// returned.
func (c *Client) recordRenewal(l subjects.Lease, record func(*Grant)) {
	c.mu.Lock()
	g := c.grants[l]
	if g == nil || c.dead {
		c.mu.Unlock()
		return
	}
	record(g)
	c.mu.Unlock()
	g.poll()
}

// renewInvoked records the start of a renewal. If another is in progress, that one ends with an
// unknown outcome, because a later return could belong to either. c.mu must be held.
func (g *Grant) renewInvoked() {
	g.renewal.running++
	if g.renewal.running > 1 {
		g.renewal.overlap = true
		g.recordRenew(history.Info, "another one began", 0)
	} else {
		g.renewal.overlap, g.renewal.requestsBefore, g.renewal.start = false, g.requests.Load(), g.c.run.now()
	}
	g.recordRenew(history.Invoke, "", 0)
}

// renewReturned records the end of a renewal, with its request count if no other renewal overlapped
// it. c.mu must be held.
func (g *Grant) renewReturned(phase history.Phase, detail string) {
	if g.renewal.running == 0 { // it proves no extension from now on, but shows that the lock renews
		g.recordRenew(history.Invoke, "", 0)
		g.recordRenew(history.Info, "it began before its grant was known", 0)
		return
	}
	g.renewal.running--
	switch {
	case g.renewal.overlap && g.renewal.running > 0: // another one is still in progress
	case g.renewal.overlap:
		g.recordRenew(history.Info, "the last of several", 0)
	case phase != history.OK: // interrupted, or it may have needed more requests
		g.recordRenew(phase, detail, 0)
	default:
		g.recordRenew(phase, detail, g.requests.since(g.renewal.start, g.renewal.requestsBefore))
	}
	g.forgetIfDone()
}

func (g *Grant) recordRenew(phase history.Phase, detail string, requests int32) {
	if g.renewal.open == (phase == history.Invoke) {
		return
	}
	g.renewal.open = phase == history.Invoke
	e := g.event
	e.Op, e.Phase, e.Detail, e.Requests = history.OpRenew, phase, detail, requests
	e.Background = phase == history.Invoke && g.renewal.manual == 0
	if r, ok := g.lease.(subjects.Remote); ok {
		g.renewal.reportedAt = max(g.renewal.reportedAt, g.from, g.reportedRenewal(r.Report(), phase))
		g.c.run.addAt(g.renewal.reportedAt, e)
		return
	}
	g.c.run.add(e)
}

// reportedRenewal returns the true time of the start or end of a renewal that another process has just
// reported. That may be some time ago.
func (g *Grant) reportedRenewal(r subjects.Report, phase history.Phase) time.Duration {
	now, at := g.c.run.now(), r.By
	if phase == history.Invoke {
		at = r.At
	}
	if t, ok := g.c.m.ReachedAt(at, now); ok {
		return t
	}
	return now
}
