package call

// This file records the renewals of a lease. A lock usually renews in the background, where the
// executor cannot see the call. So the lock reports the start and the end of each renewal to its
// Client, which implements subject.Observer.

import (
	"context"
	"errors"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/locktest/subject"
)

// renew renews the lease by an explicit call, or returns errors.ErrUnsupported if the lease has no
// such call. It does not record the renewal itself. The lock reports every renewal to RenewInvoked
// and RenewReturned, even an explicit renewal, and those methods record it.
func (g *Grant) renew(ctx context.Context) error {
	r, ok := g.lease.(subject.Renewer)
	if !ok {
		return errors.ErrUnsupported
	}
	g.c.locked(func() { g.renewal.manual++ })
	err := r.Renew(g.requests.attach(ctx))
	g.c.locked(func() { g.renewal.manual-- })
	// Some locks let a holder attach data to its lease (see storeData). The data reaches the store
	// only with the next renewal or the release. So if the holder has set any data, record that this
	// renewal has stored it.
	if err == nil && g.dataWrites > 0 {
		g.recordData(history.OpStore, history.OK, g.dataValue())
	}
	return err
}

// RenewInvoked implements subject.Observer. It records that a renewal of l has begun.
func (c *Client) RenewInvoked(l subject.Lease) { c.recordRenewal(l, (*Grant).renewInvoked) }

// RenewReturned implements subject.Observer. It records that a renewal of l has returned err. The
// argument lost is true if err proves that the lease is lost. After any other error, the outcome is
// recorded as unknown.
func (c *Client) RenewReturned(l subject.Lease, err error, lost bool) {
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

// recordRenewal finds the grant of l, and passes it to the record function while holding c.mu. It
// then polls the grant. It does nothing if l has no known grant, or if the client has crashed.
func (c *Client) recordRenewal(l subject.Lease, record func(*Grant)) {
	c.mu.Lock()
	// A lock may begin to renew a lease before Acquire has returned that lease. There is then no
	// Grant for it yet, so g is nil.
	g := c.grants[l]
	if g == nil || c.dead {
		c.mu.Unlock()
		return
	}
	record(g)
	c.mu.Unlock()
	g.poll()
}

// renewInvoked records the start of a renewal. Client.mu must be held.
func (g *Grant) renewInvoked() {
	g.renewal.running++
	if g.renewal.running > 1 {
		// An earlier renewal of this lease is still in progress. When one of the two returns, the
		// lock passes only the lease to RenewReturned, so the result cannot be matched to its
		// renewal. Record the earlier renewal as ending now, with an unknown outcome.
		g.renewal.overlap = true
		g.recordRenew(history.Info, "another one began", 0)
	} else {
		g.renewal.overlap = false
		g.renewal.requestsBefore = g.requests.Load()
		g.renewal.start = g.c.run.now()
	}
	g.recordRenew(history.Invoke, "", 0)
}

// renewReturned records the end of a renewal. The event has the number of requests that the renewal
// sent, but only if the renewal succeeded and no other renewal ran at the same time. Client.mu must
// be held.
func (g *Grant) renewReturned(phase history.Phase, detail string) {
	if g.renewal.running == 0 {
		// The renewal began before Acquire had returned, so its start was not recorded. Record an
		// invoke and a return now, to show that the lock renews.
		//
		// Record the outcome as unknown, even after a success. After a successful renewal, the checker
		// expects the lease to last for a ttl from the renewal's invoke. This invoke is later than the
		// real start, so the checker would expect the lease to last longer than it does.
		g.recordRenew(history.Invoke, "", 0)
		g.recordRenew(history.Info, "it began before its grant was known", 0)
		return
	}
	g.renewal.running--
	switch {
	case g.renewal.overlap && g.renewal.running > 0:
		// Another renewal is still running. renewInvoked has already ended the earlier renewals in
		// the history, so only the last return is recorded.
	case g.renewal.overlap:
		g.recordRenew(history.Info, "the last of several", 0)
	case phase != history.OK:
		// A failed renewal may have been cut short or have needed retries, so the number of its
		// requests does not show what a renewal costs.
		g.recordRenew(phase, detail, 0)
	default:
		g.recordRenew(phase, detail, g.requests.countSince(g.renewal.start, g.renewal.requestsBefore))
	}
	g.forgetIfDone()
}

// recordRenew adds one OpRenew event to the history. It drops an invoke that would follow another
// invoke, and a return that has no invoke, because the checker requires the invokes and returns of
// a grant's renewals to alternate. Client.mu must be held.
func (g *Grant) recordRenew(phase history.Phase, detail string, requests int32) {
	if g.renewal.open == (phase == history.Invoke) {
		return
	}
	g.renewal.open = phase == history.Invoke
	e := g.event
	e.Op = history.OpRenew
	e.Phase = phase
	e.Detail = detail
	e.Requests = requests
	e.Background = phase == history.Invoke && g.renewal.manual == 0
	if r, ok := g.lease.(subjects.Remote); ok {
		// Use the time that the program has reported. But keep the history in order: the event must
		// not come before the previous renewal event, or before the beginning of the hold.
		g.renewal.reportedAt = max(g.renewal.reportedAt, g.heldSince, g.reportedRenewal(r.Report(), phase))
		g.c.run.addAt(g.renewal.reportedAt, e)
		return
	}
	g.c.run.add(e)
}

// reportedRenewal returns the true time of a renewal event that a program has just reported in r.
// The event is the start of the renewal if phase is Invoke, and otherwise its end. The report took
// time to arrive, so the result may lie in the past.
func (g *Grant) reportedRenewal(r subjects.Report, phase history.Phase) time.Duration {
	now := g.c.run.now()
	// The event happened at some time between r.At and r.By. Take the earliest time for a start and
	// the latest for an end, so that the recorded renewal certainly covers the real one.
	at := r.By
	if phase == history.Invoke {
		at = r.At
	}
	if t, ok := g.c.m.ReachedAt(at, now); ok {
		return t
	}
	return now
}
