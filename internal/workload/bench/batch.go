package bench

// This file has the batch, with which Failover and Tune apply one fault to many held locks, and the
// test of whether a lock renews its leases.

import (
	"cmp"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
)

// A batch is a set of locks that one client, the holder, holds and another client, the waiter,
// waits for.
//
// The effect of a fault depends on how long ago the lease was renewed. So the holder acquires the
// locks one after another, spread over one renewal interval. A single fault then hits each lock at
// a different point between two renewals, and gives as many samples as there are locks.
type batch struct {
	*session
	// holder is the number of the client that holds the locks.
	holder int
	// limit is how long to wait for one call of a client.
	limit time.Duration
	// locks has the names of the locks.
	locks []string
	// held[i] is the holder's acquisition of locks[i].
	held []*executor.Acquisition
	// awaited[i] is the waiter's acquisition of locks[i]. It is nil if the holder was never granted
	// that lock.
	awaited []*executor.Acquisition
	// harmed says that a fault may have cost the holder its locks. The method batch.end then
	// replaces the holder with a new client, because a library need not recover after the server
	// has dropped its client.
	harmed bool
	// restart starts the holder again after a crash. It is nil unless the holder has crashed.
	restart func() error
}

// newBatch makes the holder acquire n new locks, and makes the waiter ask for each of them. The
// arguments holder and waiter are numbers of clients. newBatch returns when the holder has all the
// locks and the waiter's acquires have been started. The caller must call the batch's end method,
// even after an error.
func (s *session) newBatch(holder, waiter, n int, limit time.Duration) (*batch, error) {
	b := &batch{
		session: s,
		holder:  holder,
		limit:   limit,
		locks:   make([]string, n),
		held:    make([]*executor.Acquisition, n),
		awaited: make([]*executor.Acquisition, n),
	}
	// Divide the renewal interval into n slots, and acquire lock i at a random time in slot i.
	slot := s.RenewEvery / time.Duration(n)
	s.each(n, func(i int) {
		s.Sleep(time.Duration(i)*slot + s.Random(slot))
		b.locks[i] = s.NewLock()
		b.held[i] = s.Acquire(holder, b.locks[i])
		if b.held[i].Wait(limit) {
			// The waiter asks after a random delay, so that its polls are not synchronized with the
			// holder's renewals. The delay ends within the renewal interval, because newBatch waits
			// for it and should not take longer than that interval.
			s.Sleep(s.Random(min(s.PollEvery, time.Duration(n-1-i)*slot)))
			b.awaited[i] = s.Acquire(waiter, b.locks[i])
		}
	})
	if i := slices.Index(b.awaited, nil); i >= 0 && s.Err() == nil {
		return b, notGranted(b.held[i], limit)
	}
	return b, s.Err()
}

// settle waits until the holder has renewed every lock, and the waiter has had time to see the
// renewals.
func (b *batch) settle() { b.Sleep(b.RenewEvery + b.PollEvery) }

// taken reports whether the waiter has been granted any of the locks.
func (b *batch) taken() bool { return slices.ContainsFunc(b.awaited, (*executor.Acquisition).Granted) }

// keeps reports whether the holder still has lock i: the waiter has not been granted the lock, and
// the holder believes that its lease is valid.
func (b *batch) keeps(i int) bool {
	return !b.awaited[i].Granted() && (b.held[i].Valid() || b.held[i].Check(b.limit))
}

// keepsAll reports whether the holder still has all its locks. Unlike batch.keeps, it makes the
// holder ask the library about every lease, even one that looks valid. The library may send
// requests in order to answer, and so discover a loss.
func (b *batch) keepsAll() bool {
	var lost atomic.Bool
	b.each(len(b.locks), func(i int) {
		if !b.held[i].Check(b.limit) {
			lost.Store(true)
		}
	})
	return !lost.Load() && !b.taken()
}

// end cancels or releases the waiter's acquisitions. It replaces the holder if that client has
// crashed or was harmed, and otherwise releases the holder's locks. It then checks the history of
// the locks for mutual exclusion, and records the outcome in t. It returns the number of overlaps,
// which are times when both clients held a lock.
func (b *batch) end(t *tally) (overlaps int, err error) {
	b.each(len(b.locks), func(i int) {
		if b.awaited[i] == nil {
			return
		}
		if b.awaited[i].Granted() {
			// Ask the old holder while the waiter has the lock. If the old holder still claims the
			// lock, the history shows an overlap.
			b.held[i].Check(b.limit)
		}
		_ = b.awaited[i].Release(b.limit)
	})
	switch {
	case b.restart != nil:
		err = cmp.Or(b.restart(), b.WarmUp(b.limit, b.holder))
	case b.harmed && b.Err() == nil:
		err = b.Restart(b.limit, b.holder)
	default:
		b.each(len(b.locks), func(i int) { _ = b.held[i].Release(b.limit) })
	}
	return t.check(b.session, b.locks...), err
}

// onRequest lists the kinds of outage that cannot begin at a chosen request, because they take no
// fault.Trigger. It maps each kind to a substitute, which is a fault that has the same effect on one
// chosen request. For example, Hold delays all requests, and DelayRequest delays one.
var onRequest = map[fault.Effect]fault.Effect{fault.Hold: fault.DelayRequest, fault.Disconnect: fault.ResetRequest}

// beginAtRequest starts an outage of the holder at the request that the trigger picks. A holder
// that has all its locks sends only renewals, so the caller can time the outage relative to a
// renewal. If the trigger is not supported, or does not fire within a ttl, the outage begins
// without it.
//
// beginAtRequest returns once the outage has begun. It returns a function that ends the outage, and
// the time at which the outage began.
func (b *batch) beginAtRequest(outage fault.Effect, at fault.Trigger) (end func() error, began time.Duration, err error) {
	var fired atomic.Bool
	var plainErr error
	// "plain" is the outage without a trigger, which begins as soon as it is injected.
	plain := fault.Fault{Effect: outage, Target: b.holder}
	// "targeted" waits for the chosen request. It is the outage itself, or the outage's substitute in
	// onRequest. A substitute hits only the chosen request, so "plain" must hit the later ones.
	targeted := fault.Fault{Effect: cmp.Or(onRequest[outage], outage), Target: b.holder, Trigger: at}
	if targeted.Effect != outage {
		// A fault.Moment is a point in the life of a request, such as "sent". A substitute has a fixed
		// moment, so its trigger must not name one.
		targeted.Moment = ""
	}
	endPlain := func() error { return nil }
	endTargeted, err := b.Inject(targeted, func() {
		// If only the substitute has fired, start the real outage in this callback. If the outage
		// began any later, the holder's retry of the request could get through.
		if targeted.Effect != outage {
			endPlain, plainErr = b.inject(plain, nil)
		}
		began = b.Now()
		fired.Store(true)
		b.Notify()
	})
	if err == nil {
		if b.Until(b.TTL, fired.Load) && plainErr == nil {
			return func() error { return errors.Join(endPlain(), endTargeted()) }, began, nil
		}
		// The trigger has not fired, or the outage could not be started. Undo the attempt.
		_ = endTargeted()
		// The trigger may have fired after Until gave up, and before endTargeted disarmed it.
		if fired.Load() && plainErr == nil {
			_ = endPlain()
		}
	}
	// The trigger is not supported, or the chosen request did not come within a ttl. Start the
	// outage now instead.
	end, err = b.inject(plain, nil)
	return end, b.Now(), err
}

// leaseSpan returns how long it takes at most for a lease that is not renewed to end, and for a
// polling waiter to notice.
func (s *session) leaseSpan() time.Duration { return s.TTL + 2*s.PollEvery }

// maxRounding is the longest that a lease without renewals is expected to last, in multiples of the
// ttl. A lease can outlast its ttl because some libraries round the ttl up.
const maxRounding = 4

// The method "renews" reports whether the lock renews its leases. It leaves a holder undisturbed for
// longer than one ttl, and sees whether a waiter gets the lock. If their holds overlap, it normally
// records the overlap in t.
func (s *session) renews(t *tally) (bool, error) {
	b, err := s.newBatch(holder, waiter, 1, s.callLimit())
	if err != nil {
		_, _ = b.end(t)
		return false, err
	}
	granted := b.held[0].Times().Granted
	// silent reports whether the holder has sent no request since just after its grant.
	silent := func() bool { return len(s.Requests(holder, granted+s.PollEvery/4)) == 0 }
	s.Until(s.leaseSpan(), b.taken)
	// A holder that keeps the lock without sending anything may just have a lease that was rounded
	// up, so keep waiting.
	for s.Err() == nil && !b.taken() && silent() && s.Now()-granted < maxRounding*s.TTL {
		s.Until(s.PollEvery, b.taken)
	}
	// A holder that neither renews nor has a deadline cannot know that its lease has ended. So it
	// still claims the lock when the waiter is granted it. This overlap is no bug, provided that the
	// lease lasted for nearly the whole ttl.
	if b.taken() && silent() && !b.held[0].HasDeadline() &&
		b.awaited[0].Times().Granted-b.held[0].Times().Asked >= s.TTL*9/10 {
		// Record the overlap in a tally that is thrown away.
		t = new(tally)
		s.blind = true
	}
	kept := !b.taken() && b.keepsAll()
	_, err = b.end(t)
	return kept, cmp.Or(s.Err(), err)
}
