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
// The effect of a fault depends on how long ago the lease was renewed. For example, a lease that
// was just renewed outlasts a longer outage than one whose renewal is due. So the holder acquires
// the locks one after another, spread over one renewal interval. If the library times each lock's
// renewals from its grant, a single fault then hits each lock at a different point between two
// renewals.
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
	// harmed is set if a fault may have cost the holder its locks. The method batch.end then replaces
	// the holder with a new client. That protects the next batch: if the server has dropped the
	// holder's session, for example, the library may never work again in that client.
	harmed bool
	// restart starts the holder again after a crash. It is nil unless the holder has crashed.
	restart func() error
}

// newBatch makes the holder acquire n new locks, and makes the waiter ask for each of them. The
// parameters "holder" and "waiter" are the indexes of the two clients, and "limit" is how long to
// wait for one call. newBatch returns when the holder has all the locks and the waiter's acquires
// have been started. The caller must call the batch's end method, even after an error.
func (s *session) newBatch(holder, waiter, n int, limit time.Duration) (*batch, error) {
	b := s.emptyBatch(holder, n, limit)
	// Divide the renewal interval into n slots, and acquire lock i at a random time in slot i.
	slot := s.RenewEvery / time.Duration(n)
	s.runConcurrently(n, func(i int) {
		s.Sleep(time.Duration(i)*slot + s.Random(slot))
		// The waiter's delay keeps its polls out of step with the holder's renewals. It is at most the length
		// of the later slots, so that the whole batch takes at most one renewal interval to set up.
		b.start(i, waiter, min(s.PollEvery, time.Duration(n-1-i)*slot))
	})
	return b, b.startError()
}

// emptyBatch returns a batch of n locks, each of which must still be started.
func (s *session) emptyBatch(holder, n int, limit time.Duration) *batch {
	return &batch{
		session: s,
		holder:  holder,
		limit:   limit,
		locks:   make([]string, n),
		held:    make([]*executor.Acquisition, n),
		awaited: make([]*executor.Acquisition, n),
	}
}

// start makes the holder acquire lock i. The waiter asks for it a random time later, at most maxDelay.
func (b *batch) start(i, waiter int, maxDelay time.Duration) {
	b.locks[i] = b.NewLock()
	b.held[i] = b.Acquire(b.holder, b.locks[i])
	if b.held[i].Wait(b.limit) {
		b.Sleep(b.Random(maxDelay))
		b.awaited[i] = b.Acquire(waiter, b.locks[i])
	}
}

// startError returns an error if the holder was not granted one of the locks, or the run has ended.
func (b *batch) startError() error {
	if i := slices.Index(b.awaited, nil); i >= 0 && b.Err() == nil {
		return notGranted(b.held[i], b.limit)
	}
	return b.Err()
}

// settle waits until the holder has renewed every lock, and the waiter has had time to see the
// renewals.
func (b *batch) settle() { b.Sleep(b.RenewEvery + b.PollEvery) }

// taken reports whether the waiter has been granted any of the locks.
func (b *batch) taken() bool { return slices.ContainsFunc(b.awaited, (*executor.Acquisition).Granted) }

// stillHeld reports whether the holder still has lock i: the waiter has not been granted the lock,
// and the holder believes that its lease is valid. Acquisition.Valid only looks at what is already
// known about the lease, which may be out of date. So before it reports the lock as lost,
// batch.stillHeld calls Acquisition.Check, which makes the holder ask its library.
func (b *batch) stillHeld(i int) bool {
	return !b.awaited[i].Granted() && (b.held[i].Valid() || b.held[i].Check(b.limit))
}

// keepsAll reports whether the holder still has all its locks. Unlike batch.stillHeld, it makes the
// holder ask the library about every lease, even one that looks valid. The library may send
// requests in order to answer, and so discover a loss.
func (b *batch) keepsAll() bool {
	var lost atomic.Bool
	b.runConcurrently(len(b.locks), func(i int) {
		if !b.held[i].Check(b.limit) {
			lost.Store(true)
		}
	})
	return !lost.Load() && !b.taken()
}

// end cleans up after the batch. It cancels or releases the waiter's acquisitions. If the holder
// has crashed or b.harmed is set, it replaces the holder with a new client. Otherwise it releases
// the holder's locks. It then checks the history of the locks for mutual exclusion, and records the
// outcome in t. It returns the number of overlaps, which are times when both clients held a lock.
func (b *batch) end(t *tally) (overlaps int, err error) {
	b.runConcurrently(len(b.locks), func(i int) {
		if b.awaited[i] == nil {
			return
		}
		if b.awaited[i].Granted() {
			// The waiter has the lock now. Ask the holder whether it still has the lock too. If the
			// holder says yes, the history shows an overlap.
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
		b.runConcurrently(len(b.locks), func(i int) { _ = b.held[i].Release(b.limit) })
	}
	return t.checkExclusion(b.session, b.locks...), err
}

// onRequest helps to begin an outage at a chosen request. Its keys are the faults that cause an
// outage but cannot be told to wait for a request. Each value is a substitute: a fault that can
// wait for a request, and that does the same to that one request. For example, fault.Hold delays
// all of a client's requests from the moment it is injected, and fault.DelayRequest delays only the
// chosen one.
var onRequest = map[fault.Effect]fault.Effect{fault.Hold: fault.DelayRequest, fault.Disconnect: fault.ResetRequest}

// beginAtRequest starts an outage of the holder at one of the holder's requests. The outage
// parameter is the kind of fault, and the trigger picks the request. A holder that has all
// its locks sends nothing but renewals. So a trigger such as "before the next request" starts the
// outage just before a renewal. If the trigger is not supported, or does not fire within a ttl, the
// outage begins without waiting for a request.
//
// beginAtRequest returns once the outage has begun. It returns a function that ends the outage, and
// the time at which the outage began.
func (b *batch) beginAtRequest(outage fault.Effect, trigger fault.Trigger) (end func() error, began time.Duration, err error) {
	var fired atomic.Bool
	var plainErr error
	// plain is the outage without a trigger, which begins as soon as it is injected.
	plain := fault.Fault{Effect: outage, Target: b.holder}
	// targeted waits for the chosen request. It is the outage itself if that kind of fault can wait
	// for a request, and otherwise the substitute from onRequest.
	targeted := fault.Fault{Effect: cmp.Or(onRequest[outage], outage), Target: b.holder, Trigger: trigger}
	if targeted.Effect != outage {
		// A trigger's Moment says at which point of the request the fault acts, such as just before the
		// request is sent. A substitute always acts at the same point, and it is an error to give it a
		// Moment.
		targeted.Moment = ""
	}
	endPlain := func() error { return nil }
	endTargeted, err := b.Inject(targeted, func() {
		// A substitute hits only the chosen request, so inject "plain" to hit all later requests. Do
		// that here in the callback, because the holder may retry the request at once, and the retry
		// must not get through.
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
	// The trigger is not supported, the chosen request did not come within a ttl, or the callback
	// could not inject "plain". Start the outage now, without a trigger.
	end, err = b.inject(plain, nil)
	return end, b.Now(), err
}

// leaseSpan returns how long it takes at most for a lease that is not renewed to end, and for a
// polling waiter to notice. It allows two poll intervals, because the waiter may need one poll to
// see the last renewal, and another to see that the lease has ended.
func (s *session) leaseSpan() time.Duration { return s.TTL + 2*s.PollEvery }

// maxRounding is the longest that a lease without renewals is expected to last, in multiples of the
// ttl. A lease can outlast its ttl because some libraries round the ttl up.
const maxRounding = 4

// renewsLeases reports whether the lock renews its leases. It leaves a holder undisturbed for
// longer than one ttl, and sees whether a waiter gets the lock. If the two clients' holds overlap,
// the overlap is recorded in t, unless the holder could not know that its lease had ended.
func (s *session) renewsLeases(t *tally) (bool, error) {
	b, err := s.newBatch(holder, waiter, 1, s.callLimit())
	if err != nil {
		_, _ = b.end(t)
		return false, err
	}
	granted := b.held[0].Times().Granted
	// isSilent reports whether the holder has sent no request since its grant. It ignores the first
	// quarter of a poll interval, so that a request that still belongs to the acquire is not taken for
	// a renewal.
	isSilent := func() bool { return len(s.Requests(holder, granted+s.PollEvery/4)) == 0 }
	s.Until(s.leaseSpan(), b.taken)
	// A holder that keeps the lock without sending anything may just have a lease that was rounded
	// up, so keep waiting.
	for s.Err() == nil && !b.taken() && isSilent() && s.Now()-granted < maxRounding*s.TTL {
		s.Until(s.PollEvery, b.taken)
	}
	// Some locks neither renew a lease nor tell the holder a deadline. Such a holder cannot know that
	// its lease has ended, so it still says that it has the lock when the waiter is granted it. This
	// overlap is no bug, provided that the lease lasted for nearly the whole ttl.
	if b.taken() && isSilent() && !b.held[0].HasDeadline() &&
		b.awaited[0].Times().Granted-b.held[0].Times().Asked >= s.TTL*9/10 {
		// Record the overlap in a tally that is thrown away.
		t = new(tally)
		s.blind = true
	}
	kept := !b.taken() && b.keepsAll()
	_, err = b.end(t)
	return kept, cmp.Or(s.Err(), err)
}
