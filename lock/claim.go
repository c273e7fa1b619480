package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// claim is one entry of a lease record from the side of the client that writes it, from the
// start of an Acquire until the release. It is not safe for concurrent use.
//
// A write without a reply is in doubt: it was applied, will be, or never will be. Every
// write of the entry has its own sequence number, so the record shows which one was
// applied. And every write names the revision that it replaces, so it can no longer be
// applied once a reply shows another.
type claim struct {
	c      *Client
	local  *local
	serial uint64
	o      options

	sent       []sentWrite // those that are in the record, or in doubt
	nextSeq    uint64
	unanswered bool // a write got no reply, nor has any request since
	taking     races
	waiter
}

// newClaim returns a claim on the named lock. The caller must close its local.
func (c *Client) newClaim(name string, serial uint64, o options) claim {
	t, local := ticket{entry: entry{owner: c.cfg.Owner, mode: o.mode}}, c.locals.open(name)
	if o.deleteOnRelease {
		local.singleUse.Store(true)
	}
	return claim{c: c, local: local, serial: serial, o: o, waiter: waiter{ticket: t, endsAt: never}}
}

// sentWrite is a write of a claim's entry.
type sentWrite struct {
	id      string
	seq     uint64
	lastSeq uint64        // seq, unless it also stands for expired retries
	at      time.Duration // when it was sent
	base    Revision      // that it replaces
	applied bool
}

// A change returns the record to write in place of base, or false if there is nothing to
// write.
type change func(base *view, now time.Duration) (state, bool)

// outcome is what became of a change.
type outcome int

const (
	notApplied outcome = iota // nothing was sent, or the store refused it
	conflicted                // not applied, unless the store's SDK sent it twice
	inDoubt                   // unknown; after ErrUnavailable, a duplicate may still be applied
	applied
)

// reply is the result of an update. If there is no error, view is set.
type reply struct {
	outcome  outcome
	base     *view // that the write was to replace
	view     *view // returned by the store after the write was sent, or nil
	writeErr error // other than a conflict
	readErr  error
}

// err returns the last error.
func (r reply) err() error { return cmp.Or(r.readErr, r.writeErr) }

// update tries once to apply f to the latest view. Unless the response to the write
// includes the record or rules out a change, it then reads the record.
func (k *claim) update(ctx context.Context, f change) reply {
	return k.complete(ctx, k.send(ctx, f), k.read)
}

// complete returns r with a view, by read if r needs one.
func (k *claim) complete(ctx context.Context, r reply, read func(context.Context) reply) reply {
	rejected := errors.Is(r.writeErr, ErrRefused) || errors.Is(r.writeErr, ErrUnavailable)
	if r.view == nil && r.readErr == nil && !rejected {
		later := read(ctx)
		r.view, r.readErr = later.view, later.readErr
	}
	return r
}

// send writes the result of f, if there is one.
func (k *claim) send(ctx context.Context, f change) reply {
	c := k.c
	// The write ahead may hang for a longer RequestTimeout than this lease can afford.
	if k.local.writing.lockWithin(ctx, c.rt, c.cfg.RenewEvery) {
		defer k.local.writing.unlock()
	} else if ctx.Err() != nil {
		return reply{readErr: CauseOf(ctx)}
	}
	base := k.local.view()
	now, seq := c.rt.Now(), k.nextSeq
	next, ok := f(base, now)
	if !ok {
		return reply{}
	}
	v, resent, err := c.write(ctx, k.local, base, next, k.o.deleteOnRelease)
	k.unanswered = k.unanswered || !Definite(err)
	r := reply{outcome: inDoubt, base: base, view: v, writeErr: err}
	switch {
	case err == nil:
		r.outcome = applied
	case errors.Is(err, ErrConflict), errors.Is(err, ErrNotFound):
		r.writeErr = nil
		k.taking.lose(now)
		if !resent { // or it may have conflicted with its own copy
			r.outcome = conflicted
		}
		if hook := c.cfg.Hooks.Conflict; hook != nil {
			c.spawn(func() { c.callBack(func() { hook(k.local.name) }) })
		}
	case errors.Is(err, ErrRefused):
		k.sent = slices.DeleteFunc(k.sent, func(w sentWrite) bool { return w.seq >= seq })
		return reply{writeErr: err}
	}
	if v != nil {
		k.settle(v)
	}
	return r
}

// insist is update for a holder, whose write must get through. Only readers have to compete for
// that. One that is outrun by others takes a ticket, which keeps further readers from joining.
func (k *claim) insist(ctx context.Context, f change) reply {
	r := k.send(ctx, func(base *view, now time.Duration) (state, bool) {
		s, ok := f(base, now)
		if k.posted {
			s.served = k.served(base, now)
		}
		return s, ok
	})
	if r.outcome == applied {
		k.taking = races{}
		k.leaveQueueLater(ctx)
	}
	if r.outcome != conflicted || k.o.mode != Shared {
		return k.complete(ctx, r, k.read)
	}
	now := k.c.rt.Now()
	if p := k.position(k.local.view(), now); p.own == nil || now >= k.postAt(p) {
		if k.taking.outrun(k.c) && now >= k.postAt(p) {
			k.post(ctx, p)
		}
		r.view = nil // it may be old by now, and a ticket needs the queue's revision
	}
	return k.complete(ctx, r, k.readBoth)
}

// readBoth reads the lease record and the queue in one round trip.
func (k *claim) readBoth(ctx context.Context) reply {
	now := k.c.rt.Now()
	defer k.c.rt.Go(func() { _ = k.c.readQueue(ctx, k.local, now) })()
	return k.read(ctx)
}

// read reads the record, which resolves the writes in doubt if it has changed.
func (k *claim) read(ctx context.Context) reply {
	if ctx.Err() != nil {
		return reply{readErr: CauseOf(ctx)}
	}
	v, err := k.c.read(ctx, k.local)
	if err == nil {
		k.settle(v)
	}
	return reply{view: v, readErr: err}
}

// settle forgets the writes that are not in v and can no longer be applied. v must be the
// response to a request: a watch may lag.
func (k *claim) settle(v *view) {
	k.unanswered = false
	kept := k.sent[:0]
	for _, w := range k.sent {
		if i := v.index(w.id); i >= 0 && w.seq <= v.holders[i].seq && v.holders[i].seq <= w.lastSeq {
			w.applied = true
		} else if w.base != v.rev || w.applied {
			continue
		}
		kept = append(kept, w)
	}
	k.sent = kept
}

// inDoubt reports whether a write of the entry may have been applied, or may still be.
func (k *claim) inDoubt() bool {
	return len(k.sent) > 0 && !k.sent[len(k.sent)-1].applied
}

// find returns the index of the claim's entry among the holders of s, or -1.
func (k *claim) find(s state) int {
	for _, w := range k.sent {
		if i := s.index(w.id); i >= 0 {
			return i
		}
	}
	return -1
}

// leaseOf returns when the write that stored the holder e was sent, and when its lease
// ends. ok is false if e is not one of the claim's writes.
func (k *claim) leaseOf(e *entry, now time.Duration) (sentAt, end time.Duration, ok bool) {
	for _, w := range k.sent {
		if w.id == e.id && w.seq == e.seq {
			return w.at, k.c.rules.leaseEnd(w.at, now, e.ttl-k.c.cfg.LockDelay, k.c.cfg.MaxClockDriftPPM), true
		}
	}
	return 0, 0, false
}

// newEntry returns the claim's entry or ticket with a heartbeat that is sent now.
func (k *claim) newEntry(id string, ttl time.Duration, seq uint64) entry {
	cfg := &k.c.cfg
	wall := cfg.WallClock()
	e := entry{id: id, owner: cfg.Owner, mode: k.o.mode, ttl: ttl, seq: seq, renewedMillis: wall.UnixMilli()}
	if cfg.MaxClockSkew > 0 {
		e.expiresMillis = expiresMillis(wall, ttl, cfg.MaxClockSkew)
	}
	return e
}

// heartbeat returns the entry for a write that replaces base and is sent now, and
// records that write. The caller must send it.
func (k *claim) heartbeat(id string, base *view, now time.Duration) entry {
	cfg := &k.c.cfg
	e := k.newEntry(id, cfg.recordTTL(), k.nextSeq)
	if i := base.index(id); i >= 0 {
		e.unknown = base.holders[i].unknown
	}
	// Retries must not accumulate during an outage. Expired ones grant nothing, but may still be
	// applied, so the first stands for all.
	expired := func(w sentWrite) bool { return w.id == id && w.base == base.rev && now-w.at > cfg.recordTTL() }
	if i := slices.IndexFunc(k.sent, expired); i >= 0 && i+1 < len(k.sent) && expired(k.sent[i+1]) {
		k.sent[i].lastSeq = k.sent[i+1].lastSeq
		k.sent = slices.Delete(k.sent, i+1, i+2)
	}
	k.sent = append(k.sent, sentWrite{id: id, seq: e.seq, lastSeq: e.seq, at: now, base: base.rev})
	k.nextSeq++
	return e
}

// nextID returns the id for the next write of an Acquire. Unless that write is a retry,
// the id is new: a waiting process may be cloned with its memory, for example from a
// snapshot of its virtual machine, and clones must not accept each other's grant.
func (k *claim) nextID() string {
	if k.inDoubt() {
		return k.sent[len(k.sent)-1].id
	}
	return fmt.Sprintf("%x-%d", k.c.rt.Uint64(), k.serial)
}

// join returns the record in which the claim is a holder with a new heartbeat. Unless it is one already,
// the holders of base must not exclude it.
func (k *claim) join(base *view, now time.Duration) state {
	s, i, id := k.o.edit.apply(base.state), k.find(base.state), k.nextID()
	for j := base.index(id); j >= 0 && j != i; j = base.index(id) {
		id += "+" // a clone drew the same id, and nobody could read a record with both
	}
	e := k.heartbeat(id, base, now)
	if i >= 0 {
		return s.replace(i, e)
	}
	return k.c.rules.admit(s, e, now)
}

// grant returns when the lease that s grants to the claim began and when it ends. ok is
// false if the claim is not a holder, or must write again because that lease has ended.
func (k *claim) grant(s state, now time.Duration) (sentAt, end time.Duration, ok bool) {
	i := k.find(s)
	if i < 0 || k.sent[len(k.sent)-1].id != s.holders[i].id { // a write in doubt may still replace the entry
		return 0, 0, false
	}
	sentAt, end, ok = k.leaseOf(&s.holders[i], now)
	return sentAt, end, ok && now < end
}

// withdraw returns the record without the claim's entry, and whether a write is needed.
// If the entry is absent but a write is in doubt, one is: the new revision keeps that write
// from being applied later.
func (k *claim) withdraw(base *view, now time.Duration) (state, bool) {
	s, i := base.withoutExpired(now), k.find(base.state)
	if i >= 0 {
		return s.without(func(e entry) bool { return e.id == base.holders[i].id }), true
	}
	return s, slices.ContainsFunc(k.sent, func(w sentWrite) bool { return !w.applied && w.base == base.rev })
}
