package lock

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// The keys that belong to a lock besides its lease record are these prefixes and its name. All
// are advice, and may be lost, deleted or forbidden.
const (
	queuePrefix = "lockproof-queue/"
	// A distant client may lose every race to write a busy queue. It then creates the inbox,
	// which needs no revision, and the next writer of the queue copies its ticket from there.
	inboxPrefix = "lockproof-inbox/"
	// The gate is the lock that orders the callers of AcquireAny.
	gatePrefix = "lockproof-gate/"
)

// IsAdvisory reports whether a key of the store only keeps waiters in order. The loss of such a key
// does no other harm, and it is not the name of a lock.
func IsAdvisory(key string) bool {
	return strings.HasPrefix(key, queuePrefix) || strings.HasPrefix(key, inboxPrefix) || strings.HasPrefix(key, gatePrefix)
}

const (
	// maxQueueTimeouts is how many reads or writes of the queue in a row may get no answer, while the lease
	// record does, before the queue counts as forbidden. Some stores ignore requests that they do not permit.
	maxQueueTimeouts = 3
	// maxQueuePause bounds how long a client then works without the queue before it tries again.
	maxQueuePause = time.Minute
)

// queueView is one version of a queue record, as this client observed it. It is immutable.
type queueView struct {
	queue
	rev        Revision
	value      []byte
	receivedAt time.Duration
}

// hasQueue reports whether the client may use the queue of a lock now.
func (c *Client) hasQueue(k *local) bool { return c.rt.Now() >= k.queueFrom() }

// queueRequest sends a request for the queue or the inbox, and counts it in timeouts if it gets no
// answer.
func (c *Client) queueRequest(ctx context.Context, k *local, timeouts *atomic.Int32, send func(context.Context) (Record, error)) (Record, error) {
	if !c.hasQueue(k) {
		return Record{}, ErrRefused
	}
	limited, stop := withTimeout(ctx, c.rt, c.queueTimeout(), errRequestTimeout)
	defer stop()
	rec, err := send(limited)
	switch {
	case isAnswer(err):
		timeouts.Store(0)
	case errors.Is(err, ErrRefused):
		c.pauseQueue(k, c.cfg.PollEvery, err)
	case ctx.Err() == nil && !Definite(err):
		// Each read that is ignored delays a call, so the pause doubles. Writes may fail alone in an outage, too.
		if timeouts.Add(1) >= maxQueueTimeouts {
			c.pauseQueue(k, c.cfg.PollEvery<<min(max(0, k.readTimeouts.Load()-maxQueueTimeouts), 16), err)
		}
	}
	return rec, err
}

// queueTimeout returns the timeout of a request for the queue or the inbox. Those keys must not hold up
// the lock, so it is a turn, unless other reads are as slow or the client may still be connecting.
func (c *Client) queueTimeout() time.Duration {
	if c.roundTrip() == 0 {
		return c.timeout()
	}
	return max(c.turn(), 2*time.Duration(c.latency.read.Load()))
}

// getAdvisory is get for the queue or the inbox.
func (c *Client) getAdvisory(ctx context.Context, k *local, prefix string) (Record, error) {
	return c.queueRequest(ctx, k, &k.readTimeouts, func(ctx context.Context) (Record, error) { return c.get(ctx, prefix+k.name) })
}

// putAdvisory is put for the queue or the inbox.
func (c *Client) putAdvisory(ctx context.Context, k *local, prefix string, old Revision, value []byte) (Record, error) {
	return c.queueRequest(ctx, k, &k.writeTimeouts, func(ctx context.Context) (Record, error) {
		rec, _, err := c.put(ctx, prefix+k.name, old, value)
		return rec, err
	})
}

// pauseQueue makes the client work without the queue of a lock for d.
func (c *Client) pauseQueue(k *local, d time.Duration, cause error) {
	k.noQueueUntil.Store(new(c.rt.Now() + min(d, maxQueuePause)))
	c.warnOfQueue(k.name, queuePrefix+k.name, cause)
}

// warnOfQueue logs, once for the client, that it cannot use a key.
func (c *Client) warnOfQueue(name, key string, cause error) {
	if c.warnedOfQueue.CompareAndSwap(false, true) {
		c.log.Warn("waiters are served in no order, because the queue cannot be used", "lock", name, "key", key, "error", cause)
	}
}

// turn returns how long this client may need to notice that a lock is open, and to take it.
func (c *Client) turn() time.Duration { return c.cfg.PollEvery + takeRoundTrips*c.roundTrip() }

// readQueue reads the queue, unless the client has received it after the given time. If that
// fails, the client goes on with the tickets that it knows.
func (c *Client) readQueue(ctx context.Context, k *local, after time.Duration) error {
	if err := k.queueing.lock(ctx, c.rt); err != nil {
		return err
	}
	defer k.queueing.unlock()
	if k.queueView().receivedAt > after {
		return nil
	}
	rec, err := c.getAdvisory(ctx, k, queuePrefix)
	if err != nil {
		return err
	}
	q := k.queueView().queue
	if !bytes.Equal(rec.Value, k.queueView().value) {
		if q, err = decodeQueue(rec.Value, q.tickets...); err != nil {
			c.pauseQueue(k, maxQueuePause, err)
			return err // without its revision, the client cannot overwrite it
		}
	}
	c.observeQueue(k, rec, q)
	return nil
}

// observeQueue makes rec, which has just arrived and contains q, the client's view of the queue.
func (c *Client) observeQueue(k *local, rec Record, q queue) {
	last, served, now := k.queueView(), k.view().served, c.rt.Now()
	was, is := last.unserved(served), q.unserved(served)
	q.tickets = slices.Clone(q.tickets) // they may be those of last
	for i := range q.tickets {
		t := &q.tickets[i]
		t.movedAt = now
		if j := indexOf(was, t.id); j >= 0 && j == indexOf(is, t.id) {
			t.movedAt = was[j].movedAt
		}
		var before *entry
		if j := indexOf(last.tickets, t.id); j >= 0 {
			before = &last.tickets[j].entry
		}
		c.observeEntry(&t.entry, before)
	}
	k.queue.Store(&queueView{q, rec.Revision, rec.Value, now})
}

// writeQueue tries once to replace the queue record by the result of change, or to delete it if that
// has no tickets.
func (c *Client) writeQueue(ctx context.Context, k *local, change func(q queue, served uint64, now time.Duration) queue) error {
	if err := k.queueing.lock(ctx, c.rt); err != nil {
		return err
	}
	defer k.queueing.unlock()
	base := k.queueView()
	var value []byte
	q := change(base.queue, k.view().served, c.rt.Now())
	switch {
	case len(q.tickets) > 0:
		value = q.encode()
	case base.rev == "":
		return nil
	default:
		q = queue{}
	}
	rec, err := c.putAdvisory(ctx, k, queuePrefix, base.rev, value)
	if err == nil || errors.Is(err, ErrNotFound) {
		c.observeQueue(k, rec, q)
		return nil
	}
	return err
}

// readInbox returns the inbox, or the zero Record if there is none or it cannot be read.
func (c *Client) readInbox(ctx context.Context, k *local) Record {
	rec, _ := c.getAdvisory(ctx, k, inboxPrefix)
	return rec
}

// clearInbox deletes a revision of the inbox. If that fails, the next writer of the queue does it.
func (c *Client) clearInbox(ctx context.Context, k *local, rev Revision) {
	_, _ = c.putAdvisory(ctx, k, inboxPrefix, rev, nil)
}

// waiter is the ticket of one claim from the side of its client. It is not safe for concurrent use.
type waiter struct {
	ticket    ticket        // as last posted
	endsAt    time.Duration // when the call stops waiting, as far as that is known
	refreshAt time.Duration // when the ticket needs its next heartbeat
	retryAt   time.Duration // after a failed request, it is not posted before this
	posting   races
	posted    bool // the ticket may be in the queue
	inboxed   bool // or in the inbox
}

// position returns where the claim stands.
func (k *claim) position(v *view, now time.Duration) position {
	q := k.local.queueView().queue
	if k.o.unqueued {
		q.tickets = slices.DeleteFunc(slices.Clone(q.tickets), func(t ticket) bool { return t.id != k.ticket.id })
	}
	return k.c.rules.positionOf(v, q, &k.ticket, now)
}

// served returns the served number for a write of the claim that replaces base.
func (k *claim) served(base *view, now time.Duration) uint64 {
	return k.c.rules.positionOf(base, k.local.queueView().queue, &k.ticket, now).served(base.served, now)
}

// postAt returns when the claim should next write its ticket.
func (k *claim) postAt(p position) time.Duration {
	switch {
	case p.own == nil && len(p.ahead) >= maxQueue:
		return never
	case p.own == nil || p.own.seq != k.ticket.seq:
		return max(k.retryAt, k.local.queueFrom())
	case len(p.ahead) > 0: // an earlier heartbeat removes an expired ticket that keeps the lock unused
		return max(min(k.refreshAt, max(p.openAt, p.ahead[0].takeoverAt)), k.local.queueFrom())
	}
	return max(k.refreshAt, k.local.queueFrom())
}

// post tries once to add the claim's ticket to the queue, or to give it a new heartbeat. It reports
// whether it did. Otherwise both records must be read again.
func (k *claim) post(ctx context.Context, p position) bool {
	c, now := k.c, k.c.rt.Now()
	if !k.posted {
		k.ticket.id, k.posted = fmt.Sprintf("%x-%d", c.rt.Uint64(), k.serial), true
	}
	if k.posting.lost == 0 || p.own != nil && p.own.seq == k.ticket.seq { // or this is a retry
		ttl := min(c.cfg.waiterTTL(), max(k.endsAt-now, 0)+time.Millisecond).Truncate(time.Millisecond)
		k.ticket = ticket{entry: k.newEntry(k.ticket.id, ttl, k.ticket.seq+1), notice: c.cfg.PollEvery, take: takeRoundTrips * c.roundTrip()}
		k.refreshAt, k.posting = now+c.cfg.waiterTTL()/3, races{}
	}
	var inbox Record
	join := c.rt.Go(func() { inbox = c.readInbox(ctx, k.local) })
	err := c.writeQueue(ctx, k.local, func(q queue, served uint64, now time.Duration) queue { return q.with(served, now, k.ticket) })
	join()
	if err == nil {
		k.posting = races{}
		c.copyInbox(ctx, k.local, inbox)
		return true
	}
	if !errors.Is(err, ErrConflict) {
		k.retryAt = c.rt.Now() + c.cfg.PollEvery
		return false
	}
	k.posting.lose(now)
	if c.rt.Now() > k.endsAt { // the ticket has expired, and the call has little time left for its answer
		return false
	}
	// It tries the inbox even if that was occupied: otherwise a nearer client would always be first.
	if k.posting.outrun(c) {
		k.inboxed = true
		if _, err = c.putAdvisory(ctx, k.local, inboxPrefix, "", queue{tickets: []ticket{k.ticket}}.encode()); err == nil {
			return false
		}
	}
	_ = k.posting.backOff(ctx, c)
	return false
}

// copyInbox moves the ticket in the inbox to the queue. If it loses that race, the winner does it.
func (c *Client) copyInbox(ctx context.Context, k *local, inbox Record) {
	if inbox.Revision == "" {
		return
	}
	waiting, _ := decodeQueue(inbox.Value) // one of another version is dropped, and its client tries again
	if k.queueView().inbox == inbox.Revision || c.writeQueue(ctx, k, func(q queue, served uint64, now time.Duration) queue {
		q.inbox = inbox.Revision
		return q.with(served, now, waiting.tickets...)
	}) == nil {
		c.clearInbox(ctx, k, inbox.Revision)
	}
}

// queued reports whether the claim may still have a ticket that keeps others waiting.
func (k *claim) queued() bool {
	v, q := k.local.view(), k.local.queueView()
	i := indexOf(q.tickets, k.ticket.id)
	served := i >= 0 && q.tickets[i].number <= v.served
	return k.inboxed || k.posted && !served
}

// leaveQueue removes the claim's ticket, and the queue record if no other is waiting. It tries for as
// long as a ticket lasts.
func (k *claim) leaveQueue(ctx context.Context) {
	c := k.c
	ctx, stop := withTimeout(ctx, c.rt, c.cfg.waiterTTL(), errRequestTimeout)
	defer stop()
	if k.inboxed {
		inbox := c.readInbox(ctx, k.local)
		if q, _ := decodeQueue(inbox.Value); indexOf(q.tickets, k.ticket.id) >= 0 {
			c.clearInbox(ctx, k.local, inbox.Revision)
		}
	}
	for tries := (races{}); c.hasQueue(k.local); {
		err := k.withdrawTicket(ctx)
		if err == nil {
			k.posted, k.inboxed = false, false
			return
		}
		tries.lose(0)
		if errors.Is(err, ErrConflict) {
			_ = tries.backOff(ctx, c) // if ctx is done, the next try fails
		} else if !c.afterFailures(ctx, tries.lost) {
			return
		}
	}
}

// withdrawTicket is one try of leaveQueue.
func (k *claim) withdrawTicket(ctx context.Context) error {
	now := k.c.rt.Now()
	if err := k.readBoth(ctx).err(); err != nil || k.local.queueView().receivedAt < now {
		return cmp.Or(err, ErrUnreachable)
	}
	// Even if the ticket has expired for this client, it has not for one that sees it for the first time.
	q, served := k.local.queueView(), k.local.view().served
	if len(q.waiting(served, now)) > 0 && indexOf(q.unserved(served), k.ticket.id) < 0 {
		return nil
	}
	return k.c.dropTicket(ctx, k.local, k.ticket.id)
}

// leaveQueueLater removes in the background a ticket that the claim's last write has not served.
func (k *claim) leaveQueueLater(ctx context.Context) {
	if k.queued() {
		left := &claim{c: k.c, local: k.c.locals.open(k.local.name), waiter: k.waiter}
		k.c.cleanUp(ctx, 0, func(ctx context.Context) error {
			defer k.c.locals.close(left.local)
			left.leaveQueue(ctx)
			return nil
		})
	}
	k.posted, k.inboxed, k.posting = false, false, races{}
}

// dropTicket tries once to remove a ticket and those that no longer wait, and so perhaps the queue record.
func (c *Client) dropTicket(ctx context.Context, k *local, id string) error {
	return c.writeQueue(ctx, k, func(q queue, served uint64, now time.Duration) queue {
		q.tickets = slices.DeleteFunc(q.waiting(served, now), func(t ticket) bool { return t.id == id })
		return q
	})
}
