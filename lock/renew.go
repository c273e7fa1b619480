package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// heartbeat renews the lease until it is lost or released.
func (l *Lease) heartbeat() {
	cfg := &l.c.cfg
	failures := 0
	for {
		l.mu.Lock()
		due := renewAt(l.sentAt, cfg.RenewEvery)
		l.mu.Unlock()
		pause := max(0, due-l.c.rt.Now())
		if failures > 0 {
			pause = jitter(cfg.RenewEvery>>max(1, 5-failures), l.c.rt.Uint64())
		}
		if l.c.rt.Sleep(l.work, pause) != nil {
			return
		}
		err := l.renewAll(l.work)
		switch {
		case err == nil:
			failures = 0
		case errors.Is(err, ErrLost):
			return
		case l.c.rules.joinHeartbeat && errors.Is(err, ErrReleased):
			return
		default:
			failures++
			if l.work.Err() == nil {
				l.c.log.Log(l.work, retryLevel(failures), "renew: retrying", "lock", l.name, "failures", failures, "error", err)
			}
		}
	}
}

// Renew extends the lease to TTL from now. It returns nil if the store confirmed
// the renewal, and an error that matches ErrLost if the lease has expired or the
// store shows that it is gone. After any other error the outcome is unknown: the
// lease is valid until ValidUntil, and Renew may be called again.
func (l *Lease) Renew(ctx context.Context) error {
	for {
		l.retryEdit()
		if err := l.renewAll(ctx); err != nil || !l.editRefused() {
			return err
		}
		// A background renewal was refused concurrently, so ours omitted the data.
	}
}

// Ensure renews the lease unless it stays valid for at least d. Call it before a step
// that takes that long. It fails as Renew does, and also if a renewed lease is
// shorter than d.
func (l *Lease) Ensure(ctx context.Context, d time.Duration) error {
	if l.Remaining() >= d {
		return nil
	}
	err := l.Renew(ctx)
	if left := l.Remaining(); err == nil && left < d {
		return fmt.Errorf("lock %q: a renewed lease is valid for %s, not for %s", l.name, left, d)
	}
	return err
}

// renewAll renews the lease or, if it is a session, all that depend on it.
func (l *Lease) renewAll(ctx context.Context) error {
	if l.session != nil {
		return l.renewMember(ctx)
	}
	hooks := &l.c.cfg.Hooks
	var members []*Lease
	if hooks.RenewStart != nil || hooks.RenewEnd != nil {
		members = l.members()
	}
	for _, m := range members {
		if hooks.RenewStart != nil {
			hooks.RenewStart(m)
		}
	}
	err := l.renew(ctx)
	if lost := l.lostErr(); lost != nil {
		err = lost // a loss is final, whatever the store says
	}
	for _, m := range members {
		if hooks.RenewEnd != nil {
			hooks.RenewEnd(m, cmp.Or(m.released(), m.lostErr(), err))
		}
	}
	return err
}

func (l *Lease) renew(ctx context.Context) error {
	first := uint64(0) // first sequence number sent by this call
	for {
		seq, base, err := l.startRenewal()
		if err != nil {
			return err
		}
		if first == 0 {
			first = seq
		}
		live := l.c.rules.withoutDead(base, l.id, l.c.cfg.MaxClockDriftPPM, l.c.rt.Now())
		v, err := l.c.write(ctx, l.name, base, l.withEdit(live).withSeq(l.id, seq))
		l.recordFailure(ctx, err)
		switch {
		case err == nil:
			return l.applyRenewal(v)
		case errors.Is(err, ErrConflict) || errors.Is(err, ErrNotFound):
			// The conflicting write may be our own, if an SDK sent it twice.
		case Definite(err):
			l.discardRenewal(seq)
			if errors.Is(err, ErrRefused) {
				l.refuseEdit(seq)
			}
			return fmt.Errorf("renew lock %q: %w", l.name, err)
		default:
			if done, result := l.assumeOutcome(base, seq); done {
				return result
			}
			v = nil
		}
		if v == nil {
			if v, err = l.c.read(ctx, l.name, base); err != nil {
				l.recordFailure(ctx, err)
				// A definite error of the read says nothing about the write.
				return fmt.Errorf("renew lock %q: %w", l.name, indefinite(err))
			}
		}
		if renewed, err := l.resolveRenewal(v, base, first); err != nil || renewed {
			return err
		}
	}
}

// recordFailure stores the error of a renewal's request, unless that request was canceled.
func (l *Lease) recordFailure(ctx context.Context, err error) {
	if err == nil || ctx.Err() != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.renewErr = indefinite(err)
}

// assumeOutcome applies to mutants only, which treat a renewal in doubt as failed or
// as applied. The correct rule assumes neither.
func (l *Lease) assumeOutcome(base *view, seq uint64) (done bool, err error) {
	switch l.c.rules.inDoubtOutcome {
	case outcomeFailed:
		l.discardRenewal(seq)
		return true, fmt.Errorf("renew lock %q: %w", l.name, ErrUnavailable)
	case outcomeApplied:
		return true, l.applyRenewal(&view{rev: base.rev, state: base.state.withSeq(l.id, seq), seenAt: base.seenAt})
	}
	return false, nil
}

// startRenewal returns the sequence number and base record of a new renewal. Each
// write has its own number, so that the record shows which one was applied.
func (l *Lease) startRenewal() (seq uint64, base *view, err error) {
	now := l.c.rt.Now()
	if err := l.endCause(); err != nil && (l.c.rules.joinHeartbeat || !errors.Is(err, ErrReleased)) {
		return 0, nil, err
	}
	if now >= l.ValidUntil() {
		return 0, nil, l.lose(LostExpired)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastSeq++
	l.renewalsInDoubt = append(l.renewalsInDoubt, sentWrite{l.lastSeq, now})
	return l.lastSeq, l.v, nil
}

// discardRenewal removes a renewal that is known not to have been applied.
func (l *Lease) discardRenewal(seq uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.renewalsInDoubt = slices.DeleteFunc(l.renewalsInDoubt, func(s sentWrite) bool { return s.seq == seq })
}

// resolveRenewal determines the outcome of a renewal in doubt from record v, which
// was read after it. first is the first sequence number sent by this call of Renew.
//
// It returns an error if v shows that the lease is gone, and also if v is still base
// or an older record, because the write may yet be applied. It returns true if v's
// sequence number is at least first. Otherwise the caller must write again on top of
// v: an earlier renewal that was applied late extends the lease only from when that
// one was sent.
func (l *Lease) resolveRenewal(v, base *view, first uint64) (renewed bool, err error) {
	switch statusOf(v.state, l.id, l.token) {
	case statusFreed:
		return false, l.lose(LostFreed)
	case statusReplaced:
		return false, l.lose(LostTaken)
	case statusStale:
		return false, fmt.Errorf("renew lock %q: the store answered with an old record", l.name)
	}
	h, _ := v.state.find(l.id)
	if known, _ := base.state.find(l.id); h.seq < known.seq {
		return false, fmt.Errorf("renew lock %q: the store answered with an old record", l.name)
	}
	if err := l.applyRenewal(v); err != nil {
		return false, err
	}
	renewed = h.seq >= first
	if !renewed && v.rev == base.rev {
		err := fmt.Errorf("renew lock %q: beat %d is not confirmed yet", l.name, h.seq+1)
		if cause := l.RenewErr(); cause != nil {
			err = fmt.Errorf("%w: %w", err, cause)
		}
		return false, err
	}
	return renewed, nil
}

// applyRenewal makes v, which names us, the record that the next write replaces. If v
// has the sequence number of a renewal in doubt, the lease is extended from when that
// renewal was sent. A lease that expired before the reply arrived is not extended:
// the store would still honor it, but Valid may have returned false in the meantime,
// and a caller may have acted on that.
func (l *Lease) applyRenewal(v *view) error {
	h, _ := v.state.find(l.id)
	now, end := l.c.rt.Now(), l.ValidUntil()
	l.mu.Lock()
	known, _ := l.v.state.find(l.id)
	if h.seq < known.seq {
		l.mu.Unlock()
		return nil // older than the record we have
	}
	l.v = v
	if l.session == nil {
		end = l.end
	}
	if now < l.end && l.session == nil {
		for _, s := range l.renewalsInDoubt {
			if s.seq == h.seq {
				l.sentAt, l.renewErr = s.at, nil
				l.end = max(l.end, l.c.leaseEnd(s.at, now, h))
				end = l.end
			}
		}
	}
	l.renewalsInDoubt = slices.DeleteFunc(l.renewalsInDoubt, func(s sentWrite) bool { return s.seq <= h.seq })
	if l.edit != nil && !l.edit.refused && h.seq >= l.edit.since {
		l.edit = nil
	}
	lost := l.lost
	l.mu.Unlock()
	switch {
	case lost != nil:
		return lost // a loss is final
	case now >= end:
		return l.lose(LostExpired)
	}
	return nil
}
