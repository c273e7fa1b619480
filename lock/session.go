package lock

import (
	"context"
	"errors"
	"time"
)

// A client that holds many locks renews one session instead of each lock. The session
// is itself a lease, on a lock with a unique name. The records of the other locks
// name the session instead of having heartbeats:
//
//	job-1   held by w7, session s      s   held by w7, seq 41 ──► 42 ──► 43
//	job-2   held by w7, session s
//
// The leases of a session are valid exactly as long as the session's own lease. A
// contender first ends the session, as it would take over a lock: by a
// compare-and-swap on a record that showed no new heartbeat for a whole lease. Then
// it replaces the record of the lock itself.
//
//	holder      renews s ──► applied                valid until sent + ttl·(1-drift)
//	contender                  s read, t      ...   at t + ttl·(1+drift): ends s, then takes job-1

// sessionPrefix is the prefix of the lock names of sessions.
const sessionPrefix = "session."

// openSession returns the lease of the client's session, which stays valid for at
// least half a lease. It opens a new one with the given options if there is none or
// the last one has ended.
func (c *Client) openSession(ctx context.Context, o acquireOptions) (*Lease, error) {
	if s := c.currentSession(); s != nil {
		half := c.rules.leaseEnd(0, 0, c.cfg.TTL, c.cfg.MaxClockDriftPPM) / 2
		if err := s.Ensure(ctx, half); !errors.Is(err, ErrLost) && !errors.Is(err, ErrReleased) {
			return s, err
		}
	}
	name := sessionPrefix + c.newID(c.nextSerial())
	l, err := c.acquireWith(ctx, name, o, nil)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	s := c.session
	if s == nil || s.endCause() != nil {
		c.session, s = l, l
	}
	c.mu.Unlock()
	if s != l { // another Acquire was faster
		_ = l.Release(context.WithoutCancel(ctx))
	}
	return s, nil
}

func (c *Client) currentSession() *Lease {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.session == nil || c.session.endCause() != nil {
		return nil
	}
	return c.session
}

// members returns the leases that are valid as long as l is: those of a session, or l.
func (l *Lease) members() []*Lease {
	if !l.o.isSession {
		return []*Lease{l}
	}
	return l.c.sortedLeases(func(m *Lease) bool { return m.session == l && m.released() == nil })
}

// loseMembers ends the leases of a session that was lost.
func (l *Lease) loseMembers(reason LostReason) {
	if !l.o.isSession {
		return
	}
	for _, m := range l.members() {
		m.lose(reason)
	}
}

// renewMember renews the session of l. It writes to the record of the lock itself only if
// there is something to store.
func (l *Lease) renewMember(ctx context.Context) error {
	err := l.session.Renew(ctx)
	l.mu.Lock()
	pending := l.edit != nil
	l.mu.Unlock()
	if err == nil && pending {
		err = l.renew(ctx)
	}
	if lost := l.lostErr(); lost != nil {
		return lost
	}
	return err
}

// leaveSession detaches an abandoned lease from its session, so that it lasts exactly
// one more TTL, whether the session continues or the client is closed. It gives up
// when ctx is done or the session is over.
func (l *Lease) leaveSession(ctx context.Context) {
	c := l.c
	for failures := 1; ctx.Err() == nil && l.session.endCause() == nil; failures++ {
		v, err := c.read(ctx, l.name, nil)
		if err == nil {
			h, held := v.state.find(l.id)
			if !held || h.session != l.session.name {
				l.session.abandoned.Add(-1)
				return // it was adopted or freed, or an earlier write of ours was applied
			}
			h.session = ""
			h.seq++
			if _, err = c.write(ctx, l.name, v, v.state.renewedBy(h)); err == nil {
				l.session.abandoned.Add(-1)
				return
			}
		}
		if c.rt.Sleep(ctx, jitter(c.cfg.PollEvery>>max(0, 5-failures), c.rt.Uint64())) != nil {
			return
		}
	}
}

// sessionWatch is what an attempt knows of the session of a holder.
type sessionWatch struct {
	v      *view
	readAt time.Duration // when the last read was sent
	ended  bool
	// contested is set once a write to end the session has conflicted. Reads may be
	// stale, so after that a read that shows an expired session is not acted on at
	// once.
	contested bool
}

// withSessions returns v as if each holder whose session is not known to have ended
// had just sent a heartbeat, and the holders of ended sessions had long expired. It
// also returns which session to read next, and when: now, if the attempt has not read
// it yet or it appears to have expired.
func (a *attempt) withSessions(v *view, now time.Duration) (effective *view, name string, due time.Duration) {
	for i, h := range v.state.holders {
		if h.session == "" {
			continue
		}
		if effective == nil {
			copied := *v
			copied.seenAt = append([]time.Duration(nil), v.seenAt...)
			effective = &copied
		}
		w := a.sessions[h.session]
		if w.ended {
			effective.seenAt[i] = now - 2*maxTTL
			continue
		}
		effective.seenAt[i] = now
		at := now
		if w.v != nil {
			end, free := a.c.rules.availableAt(w.v, Exclusive, a.c.cfg.MaxClockDriftPPM)
			if now >= end && !a.c.rules.endSession {
				effective.seenAt[i] = now - 2*maxTTL
				continue
			}
			if free {
				end = w.readAt
			}
			if at = w.readAt + h.ttl/4; w.readAt < end || !w.contested {
				at = min(at, end)
			}
		}
		if name == "" || at < due {
			name, due = h.session, at
		}
	}
	if effective == nil {
		return v, "", 0
	}
	return effective, name, due
}

// readSession checks whether a holder's session is alive. A session that has not been
// renewed for a whole lease is ended by a compare-and-swap, like a takeover.
func (a *attempt) readSession(ctx context.Context, name string) error {
	c := a.c
	w := a.sessions[name]
	if w.v != nil {
		if end, free := c.rules.availableAt(w.v, Exclusive, c.cfg.MaxClockDriftPPM); free || c.rt.Now() >= end {
			return a.endSession(ctx, name, w.v)
		}
	}
	before := w.v // the client's cache may have evicted it
	if before == nil {
		before = c.cachedView(name)
	}
	if before != nil && before.ended {
		a.watchSession(name, sessionWatch{v: before, ended: true})
		return nil
	}
	sentAt := c.rt.Now()
	v, err := c.read(ctx, name, before)
	if err != nil {
		return a.retryOrFail(ctx, err)
	}
	a.failures, a.storeErr = 0, nil
	c.cacheView(name, v)
	a.watchSession(name, sessionWatch{v: v, readAt: sentAt, contested: w.contested})
	return nil
}

// endSession ends a session whose record is still v, so that its holder can no longer
// renew it. A missing record is created and deleted again, because only a write
// proves its absence: a partitioned store may serve stale reads. A contender for
// another lock of the same client then finds the session ended and need not wait.
func (a *attempt) endSession(ctx context.Context, name string, v *view) error {
	c := a.c
	now, err := c.write(ctx, name, v, v.state.heldBy("", v.state.token))
	switch {
	case err == nil:
		a.failures, a.storeErr = 0, nil
		ended := &view{state: &state{}, ended: true}
		c.cacheView(name, ended)
		a.watchSession(name, sessionWatch{v: ended, ended: true})
		limited, stop := withTimeout(ctx, c.rt, c.cfg.RequestTimeout, errRequestTimeout)
		_ = c.store.Delete(limited, name, now.rev) // if it fails, a free record is left
		stop()
		return nil
	case errors.Is(err, ErrConflict), errors.Is(err, ErrNotFound):
		a.watchSession(name, sessionWatch{contested: true}) // read it again
		return nil
	}
	return a.retryOrFail(ctx, err)
}

func (a *attempt) watchSession(name string, w sessionWatch) {
	if a.sessions == nil {
		a.sessions = map[string]sessionWatch{}
	}
	a.sessions[name] = w
}
