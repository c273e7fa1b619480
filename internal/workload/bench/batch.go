package bench

import (
	"cmp"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
)

// batch is a number of locks that one client holds and another waits for. The holder acquires them one after
// another over one renewal interval, so a single fault hits each at a different phase of its renewal.
type batch struct {
	*session
	holder int
	limit  time.Duration // for one call
	locks  []string
	held   []*executor.Acquisition
	// awaited has an acquisition for each lock that was granted to the holder, and otherwise nil.
	awaited []*executor.Acquisition
	// harmed makes end replace the holder, because a library need not recover from a lost session. If the
	// holder has crashed, restart starts it again.
	harmed  bool
	restart func() error
}

// newBatch returns when the holder has n locks and the waiter is about to ask for the last. The caller must
// call end, even after an error.
func (s *session) newBatch(holder, waiter, n int, limit time.Duration) (*batch, error) {
	b := &batch{session: s, holder: holder, limit: limit, locks: make([]string, n),
		held: make([]*executor.Acquisition, n), awaited: make([]*executor.Acquisition, n)}
	slot := s.RenewEvery / time.Duration(n)
	s.each(n, func(i int) {
		s.Sleep(time.Duration(i)*slot + s.Random(slot))
		b.locks[i] = s.NewLock()
		b.held[i] = s.Acquire(holder, b.locks[i])
		if b.held[i].Wait(limit) {
			// Arrive at a random phase of a poll, but not so late that it delays the fault.
			s.Sleep(s.Random(min(s.PollEvery, time.Duration(n-1-i)*slot)))
			b.awaited[i] = s.Acquire(waiter, b.locks[i])
		}
	})
	if i := slices.Index(b.awaited, nil); i >= 0 && s.Err() == nil {
		return b, notGranted(b.held[i], limit)
	}
	return b, s.Err()
}

// settle waits until every lock has been renewed, and the waiter has had time to see that.
func (b *batch) settle() { b.Sleep(b.RenewEvery + b.PollEvery) }

// taken reports whether the waiter has been granted any of the locks.
func (b *batch) taken() bool { return slices.ContainsFunc(b.awaited, (*executor.Acquisition).Granted) }

// keeps reports whether the holder still has lock i, as far as both clients know.
func (b *batch) keeps(i int) bool {
	return !b.awaited[i].Granted() && (b.held[i].Valid() || b.held[i].Check(b.limit))
}

// keepsAll asks the holder about every lock, and reports whether it has them all.
func (b *batch) keepsAll() bool {
	var lost atomic.Bool
	b.each(len(b.locks), func(i int) {
		if !b.held[i].Check(b.limit) {
			lost.Store(true)
		}
	})
	return !lost.Load() && !b.taken()
}

// end cancels or releases everything, and checks the history. It returns the number of overlaps.
func (b *batch) end(t *tally) (overlaps int, err error) {
	b.each(len(b.locks), func(i int) {
		if b.awaited[i] == nil {
			return
		}
		if b.awaited[i].Granted() {
			b.held[i].Check(b.limit) // to learn whether it still claims the lock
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

// onRequest has, for the outages that cannot be triggered by a request, the same effect on that request alone.
var onRequest = map[fault.Effect]fault.Effect{fault.Hold: fault.DelayRequest, fault.Disconnect: fault.ResetRequest}

// beginAtRequest begins an outage at one of the holder's next requests, which are renewals. If the holder sends
// none for a ttl, the outage begins anyway. It returns when the outage has begun.
func (b *batch) beginAtRequest(outage fault.Effect, at fault.Trigger) (end func() error, began time.Duration, err error) {
	var fired atomic.Bool
	var plainErr error
	plain := fault.Fault{Effect: outage, Target: b.holder}
	targeted := fault.Fault{Effect: cmp.Or(onRequest[outage], outage), Target: b.holder, Trigger: at}
	if targeted.Effect != outage {
		targeted.Moment = "" // a fault of a message implies it
	}
	endPlain := func() error { return nil }
	endTargeted, err := b.Inject(targeted, func() {
		if targeted.Effect != outage { // at once, or a retry could get through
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
		_ = endTargeted()
		if fired.Load() && plainErr == nil { // between the last two calls
			_ = endPlain()
		}
	}
	end, err = b.inject(plain, nil)
	return end, b.Now(), err
}

// leaseSpan returns a time by which a lease that is not renewed has ended, and a waiter has noticed.
func (s *session) leaseSpan() time.Duration { return s.TTL + 2*s.PollEvery }

// maxRounding is how many ttl a lease that is not renewed may last, if the library rounds it up.
const maxRounding = 4

// renews reports whether an undisturbed holder keeps a lock for longer than one lease.
func (s *session) renews(t *tally) (bool, error) {
	b, err := s.newBatch(holder, waiter, 1, s.callLimit())
	if err != nil {
		_, _ = b.end(t)
		return false, err
	}
	granted := b.held[0].Times().Granted
	silent := func() bool { return len(s.Requests(holder, granted+s.PollEvery/4)) == 0 }
	s.Until(s.leaseSpan(), b.taken)
	for s.Err() == nil && !b.taken() && silent() && s.Now()-granted < maxRounding*s.TTL {
		s.Until(s.PollEvery, b.taken)
	}
	// A holder that neither renews nor has a deadline cannot know that its lease has ended. No other trial
	// leaves it undisturbed for that long, so only an earlier grant counts.
	if b.taken() && silent() && !b.held[0].HasDeadline() && b.awaited[0].Times().Granted-b.held[0].Times().Asked >= s.TTL*9/10 {
		t, s.blind = new(tally), true
	}
	kept := !b.taken() && b.keepsAll()
	_, err = b.end(t)
	return kept, cmp.Or(s.Err(), err)
}
