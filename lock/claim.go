package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// claim is one entry of a record from the side of the client that writes it, from the
// first write of an Acquire until the release. It is not safe for concurrent use.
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
}

// sentWrite is a write of a claim's entry.
type sentWrite struct {
	id      string
	seq     uint64
	lastSeq uint64        // seq, unless it also stands for expired retries
	at      time.Duration // when it was sent
	base    Revision      // that it replaces
	applied bool
	queued  bool // as a waiter
	first   bool // the client had not measured a round trip yet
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
		return k.read(ctx)
	}
	if base.abandoned(now) && next.held > 0 && next.entries[0].observed {
		next = next.charged(100) // the next waiter may be dead too, so its credit needs a new heartbeat
	}
	v, resent, err := c.write(ctx, k.local, base, next.charged(0), k.o.deleteOnRelease)
	k.unanswered = k.unanswered || !Definite(err)
	r := reply{outcome: inDoubt, base: base, view: v, writeErr: err}
	switch {
	case err == nil:
		r.outcome = applied
	case errors.Is(err, ErrConflict), errors.Is(err, ErrNotFound):
		r.writeErr = nil
		if !resent { // or it may have conflicted with its own copy
			r.outcome = conflicted
		}
		if hook := c.cfg.Hooks.Conflict; hook != nil {
			c.spawn(func() { c.callBack(func() { hook(k.local.name) }) })
		}
	case errors.Is(err, ErrRefused):
		k.sent = slices.DeleteFunc(k.sent, func(w sentWrite) bool { return w.seq >= seq })
		return reply{writeErr: err}
	case errors.Is(err, ErrUnavailable):
		return r
	}
	if v == nil {
		read := k.read(ctx)
		r.view, r.readErr = read.view, read.readErr
		return r
	}
	k.settle(v)
	return r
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
		if i := v.index(w.id); i >= 0 && w.seq <= v.entries[i].seq && v.entries[i].seq <= w.lastSeq {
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

// find returns the index of the claim's entry in s, or -1.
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

// heartbeat returns the entry for a write that replaces base and is sent now, and
// records that write. The caller must send it.
func (k *claim) heartbeat(id string, ttl time.Duration, base *view, now time.Duration) entry {
	cfg := &k.c.cfg
	e := entry{id: id, owner: cfg.Owner, mode: k.o.mode, ttl: ttl, seq: k.nextSeq, roundTrip: k.c.roundTrip()}
	e.credit = credit(cfg.TTL, k.c.conflictTime())
	if ttl == cfg.recordTTL() {
		e.delay = cfg.LockDelay
	}
	if cfg.MaxClockSkew > 0 {
		e.expiresMillis = expiresMillis(cfg.WallClock(), ttl, cfg.MaxClockSkew)
	}
	// Retries must not accumulate during an outage. Expired ones grant nothing, but may still be
	// applied, so the first stands for all.
	expired := func(w sentWrite) bool { return w.id == id && w.base == base.rev && now-w.at > cfg.recordTTL() }
	if i := slices.IndexFunc(k.sent, expired); i >= 0 && i+1 < len(k.sent) && expired(k.sent[i+1]) {
		k.sent[i].lastSeq = k.sent[i+1].lastSeq
		k.sent = slices.Delete(k.sent, i+1, i+2)
	}
	k.sent = append(k.sent, sentWrite{id: id, seq: e.seq, lastSeq: e.seq, at: now, base: base.rev, first: e.roundTrip == 0})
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

// join returns the record in which the claim has a new heartbeat, in its old position or
// at the end of the queue. With holder it has a full lease, and takes over an abandoned lock.
func (k *claim) join(base *view, now time.Duration, holder bool) state {
	c, s, i, ttl := k.c, base.state, k.find(base.state), k.c.cfg.waiterTTL()
	if holder {
		s, ttl = k.o.edit.apply(s), c.cfg.recordTTL()
	}
	id := k.nextID()
	for j := base.index(id); j >= 0 && j != i; j = base.index(id) {
		id += "+" // a clone drew the same id, and nobody could read a record with both
	}
	e := k.heartbeat(id, ttl, base, now)
	k.sent[len(k.sent)-1].queued = !holder
	switch {
	case i >= 0:
		s = s.replace(i, e)
	case holder && s.abandoned(now):
		s = s.insert(s.held, e)
	default:
		s = s.charged(joinPercent(base)).insert(len(s.entries), e) // update charges the rest of entryCost
	}
	return c.rules.advance(s, now)
}

// grant returns when the lease that s grants to the claim began and when it ends. ok is
// false if the claim is not a holder, or must write again to get a full lease or store its data.
func (k *claim) grant(s state, now time.Duration) (sentAt, end time.Duration, ok bool) {
	i := k.find(s)
	if i < 0 || i >= s.held || s.entries[i].ttl != k.c.cfg.recordTTL() || !s.equal(k.o.edit.apply(s).content) {
		return 0, 0, false
	}
	sentAt, end, ok = k.leaseOf(&s.entries[i], now)
	switch ttl := k.c.cfg.TTL; {
	case k.sent[len(k.sent)-1].id != s.entries[i].id, // a write in doubt may still replace the entry
		k.sent[0].first && credit(ttl, k.c.conflictTime()) < credit(ttl, 0), // it has given more credit than it can afford
		k.sent[0].queued && now-sentAt > ttl/3:                              // the rest of an overdue heartbeat may be too short for a renewal
		return 0, 0, false
	}
	return sentAt, end, ok && now < end
}

// withdraw returns the record without the claim's entry, and whether a write is needed.
// If the entry is absent but a write is in doubt, one is: the new revision keeps that write
// from being applied later.
func (k *claim) withdraw(base *view, now time.Duration) (state, bool) {
	s := base.state
	if i := k.find(s); i >= 0 {
		s = s.remove(i).charged(leavePercent)
	}
	s = k.c.rules.advance(s, now)
	return s, len(s.entries) < len(base.entries) || slices.ContainsFunc(k.sent, func(w sentWrite) bool { return !w.applied && w.base == base.rev })
}
