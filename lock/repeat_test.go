package lock_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// eachLink runs f for each kind of store, with a client that has the given TTL and otherwise
// the default settings.
func eachLink(t *testing.T, name string, ttl time.Duration, f func(*testing.T, *lock.Client, *link)) {
	for kind, caps := range allCaps {
		run(t, name+", "+kind, func(t *testing.T) {
			s := newLink(memory.New(), caps, 2*ms)
			c := newClient(t, s, lock.Config{TTL: ttl})
			t.Cleanup(func() { s.setRoundTrip(time.Millisecond) })
			f(t, c, s)
		})
	}
}

func wantKept(t *testing.T, l *lock.Lease) {
	t.Helper()
	if !l.Valid() {
		<-l.Context().Done()
		t.Errorf("by %s: %v", fakeNow(), context.Cause(l.Context()))
	}
}

func TestRequestWaitsForSlowStore(t *testing.T) {
	for _, c := range []struct{ ttl, roundTrip time.Duration }{
		{10 * time.Second, 1900 * ms}, {10 * time.Second, 4 * time.Second}, {10 * time.Minute, time.Minute},
	} {
		eachLink(t, fmt.Sprint(c), c.ttl, func(t *testing.T, a *lock.Client, s *link) {
			l := mustAcquire(t, a, "k")
			s.setRoundTrip(c.roundTrip)
			time.Sleep(5 * c.ttl)
			wantKept(t, l)
			_ = l.Release(t.Context()) // after a conflict with a renewal, it may take longer than the lease
			s.requests.Store(0)
			mustAcquire(t, a, "other", lock.WithManualRenewal())
			if n := s.requests.Load(); n > 2 { // a read and a write
				t.Errorf("%d requests, although the store is known to be slow", n)
			}
		})
	}
}

func TestRequestErrorNamesSettingsIfStoreIsTooSlow(t *testing.T) {
	eachLink(t, "", ttl, func(t *testing.T, a *lock.Client, s *link) {
		s.setRoundTrip(ttl)
		_, err := a.TryAcquire(t.Context(), "k")
		if !errors.Is(err, lock.ErrUnreachable) || !strings.Contains(fmtErr(err), "too slow for TTL 9s and RequestTimeout 4.5s") {
			t.Errorf("got %v", err)
		}
	})
}

func TestRequestIsResentSoonWithLongTTL(t *testing.T) {
	eachLink(t, "", time.Hour, func(t *testing.T, a *lock.Client, s *link) {
		s.silent.Store(true)
		time.AfterFunc(time.Second, func() { s.silent.Store(false) })
		if _, err := a.TryAcquire(t.Context(), "k"); err != nil || fakeNow() > 2*time.Second {
			t.Errorf("after %s: %v", fakeNow(), err)
		}
	})
}

// dialer is a link whose connection takes a while to open. A request that is canceled
// meanwhile leaves it closed.
type dialer struct {
	*link
	setUp time.Duration
	open  atomic.Bool
}

func (d *dialer) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if !d.open.Load() && (fakeRuntime{}).Sleep(ctx, d.setUp) != nil {
		return "", lock.CauseOf(ctx)
	}
	d.open.Store(true)
	return d.link.CompareAndSwap(ctx, key, old, value)
}

func TestRequestDoesNotInterruptReconnect(t *testing.T) {
	run(t, "", func(t *testing.T) {
		s := &dialer{link: newRemote(), setUp: ttl / 3}
		l := mustAcquire(t, newClient(t, s, lock.Config{TTL: ttl}), "k", lock.WithWaitLimit(ttl))
		time.Sleep(ttl)
		s.open.Store(false)
		time.Sleep(2 * ttl)
		wantKept(t, l)
	})
}

func TestRenewSurvivesOutage(t *testing.T) {
	for _, ttl := range []time.Duration{time.Second, 10 * time.Second, time.Hour} {
		for _, silent := range []bool{false, true} {
			for _, percent := range []time.Duration{20, 49, 51, 57} {
				eachLink(t, fmt.Sprint(ttl, silent, int(percent)), ttl, func(t *testing.T, a *lock.Client, s *link) {
					l, outage := mustAcquire(t, a, "k"), &s.down
					if silent {
						outage = &s.silent
					}
					time.Sleep(ttl/3 - 5*ms)
					outage.Store(true)
					time.Sleep(ttl * percent / 100)
					outage.Store(false)
					time.Sleep(ttl)
					wantKept(t, l)
				})
			}
		}
	}
}

// The release is applied, its reply is lost, and its copy conflicts with the next holder's record.
func TestReleaseIsNotRefutedByItsCopy(t *testing.T) {
	eachLink(t, "", ttl, func(t *testing.T, a *lock.Client, s *link) {
		l := mustAcquire(t, a, "k")
		s.setRoundTrip(100 * ms)
		released := startRelease(t.Context(), l)
		time.Sleep(70 * ms)
		s.silent.Store(true)
		mustAcquire(t, newClient(t, s.Store, config("b")), "k")
		time.Sleep(100 * ms)
		s.silent.Store(false)
		if err := <-released; err != nil {
			t.Error(err)
		}
	})
}

func TestRequestCopiesAreBounded(t *testing.T) {
	eachLink(t, "", ttl, func(t *testing.T, a *lock.Client, s *link) {
		var leases []*lock.Lease
		for i := range 100 {
			leases = append(leases, mustAcquire(t, a, fmt.Sprint(i)))
		}
		s.requests.Store(0)
		s.silent.Store(true)
		time.Sleep(renewEvery + ttl*45/100)
		s.silent.Store(false)
		if n := s.requests.Load(); n > 150 {
			t.Errorf("%d requests for 100 renewals", n)
		}
		time.Sleep(ttl)
		for _, l := range leases {
			wantKept(t, l)
		}
	})
}

func TestForceReleaseIsNotRefutedByItsCopy(t *testing.T) {
	eachLink(t, "", ttl, func(t *testing.T, operator *lock.Client, s *link) {
		mustAcquire(t, newClient(t, s.Store, config("a")), "k", lock.WithManualRenewal())
		startAcquire(t.Context(), newClient(t, s.Store, config("b")), "k")
		time.Sleep(time.Second)
		info := inspect(t, operator)
		s.setRoundTrip(100 * ms)
		time.AfterFunc(175*ms, func() { s.silent.Store(true) }) // after the read, and before the reply to the write
		time.AfterFunc(300*ms, func() { s.silent.Store(false) })
		if err := operator.ForceRelease(t.Context(), info); err != nil {
			t.Error(err)
		}
		time.Sleep(ttl) // so that a notices
	})
}

// serialStore serves one request at a time, and each takes cost. Like Redis, it also serves the
// requests of clients that no longer wait for them.
type serialStore struct {
	lock.Store
	cost     time.Duration
	requests atomic.Int64

	mu     sync.Mutex
	idleAt time.Duration
}

// occupy adds d to the store's backlog, and returns the time until that is done.
func (s *serialStore) occupy(d time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.idleAt = max(s.idleAt, fakeNow()) + d
	return s.idleAt - fakeNow()
}

func (s *serialStore) serve(ctx context.Context, f func(context.Context) (lock.Record, error)) (lock.Record, error) {
	s.requests.Add(1)
	var rec lock.Record
	var err error
	done := make(chan struct{})
	time.AfterFunc(s.occupy(s.cost), func() {
		defer close(done)
		rec, err = f(context.WithoutCancel(ctx))
	})
	select {
	case <-done:
		return rec, err
	case <-ctx.Done():
		return lock.Record{}, lock.CauseOf(ctx)
	}
}

func (s *serialStore) Get(ctx context.Context, key string) (lock.Record, error) {
	return s.serve(ctx, func(ctx context.Context) (lock.Record, error) { return s.Store.Get(ctx, key) })
}

func (s *serialStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	rec, err := s.serve(ctx, func(ctx context.Context) (lock.Record, error) {
		rev, err := s.Store.CompareAndSwap(ctx, key, old, value)
		return lock.Record{Revision: rev}, err
	})
	return rec.Revision, err
}

// Each process holds a lock of its own. Once the stall is over, the store must work off the copies that
// were sent during it before the next renewals are overdue.
func TestFleetKeepsLeasesThroughStall(t *testing.T) {
	const processes = 50
	for _, load := range []time.Duration{10, 30, 40} { // the renewals, in percent of the store's capacity
		for _, stall := range []time.Duration{ttl * 3 / 10, ttl * 4 / 10, ttl * 49 / 100} {
			run(t, fmt.Sprintf("load %d%%, stall %s", int(load), stall), func(t *testing.T) {
				s := &serialStore{Store: memory.New(), cost: renewEvery * load / 100 / processes}
				var leases []*lock.Lease
				for i := range processes {
					time.Sleep(time.Duration(i)*renewEvery/processes - fakeNow())
					leases = append(leases, mustAcquire(t, newClient(t, s, lock.Config{TTL: ttl}), fmt.Sprint(i)))
				}
				s.requests.Store(0)
				s.occupy(stall)
				time.Sleep(ttl)
				if sent, usual := s.requests.Load(), int64(processes*ttl/renewEvery); sent > usual*5/2 {
					t.Errorf("%d requests in a ttl, against %d without a stall", sent, usual)
				}
				time.Sleep(2 * ttl)
				lost := 0
				for _, l := range leases {
					if !l.Valid() {
						lost++
					}
				}
				if lost > 0 {
					t.Errorf("%d of %d leases were lost", lost, processes)
				}
			})
		}
	}
}

func TestRequestIsSentAtMostFourTimes(t *testing.T) {
	for _, ttl := range []time.Duration{time.Second, 10 * time.Second, time.Hour} {
		eachLink(t, fmt.Sprint(ttl), ttl, func(t *testing.T, a *lock.Client, s *link) {
			s.silent.Store(true)
			if _, err := a.Inspect(t.Context(), "k"); err == nil || s.requests.Load() < 3 || s.requests.Load() > 4 {
				t.Errorf("%d requests: %v", s.requests.Load(), err)
			}
		})
	}
}

func TestBackoffAppliesIfOnlyReadsWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		a.store.always(breakRequest, "cas")
		pending := startAcquire(t.Context(), a.Client, "k")
		time.Sleep(time.Minute)
		if n := len(a.store.takeCalls()); n < 60 || n > 250 {
			t.Errorf("%d requests in a minute", n)
		}
		a.store.set(nil)
		pending.wait(t)
		if pending.err != nil {
			t.Error(pending.err)
		}
	})
}

// A slow answer before the outage delays the first copy, and must not lower the bound.
func TestRenewSurvivesOutageWheneverItBegins(t *testing.T) {
	for at := time.Duration(0); at < renewEvery; at += 149 * ms {
		for _, before := range []time.Duration{50 * ms, ttl / 10} {
			for _, silent := range []bool{false, true} {
				run(t, fmt.Sprint(at, " ", before, " ", silent), func(t *testing.T) {
					s := newLink(memory.New(), allCaps["neither"], before)
					l := mustAcquire(t, newClient(t, s, lock.Config{TTL: ttl}), "k")
					s.setRoundTrip(50 * ms)
					time.Sleep(at)
					s.down.Store(!silent)
					s.silent.Store(silent)
					time.Sleep(ttl / 2)
					s.down.Store(false)
					s.silent.Store(false)
					time.Sleep(ttl)
					wantKept(t, l)
				})
			}
		}
	}
}

// A renewal has only a few copies, so the losses are spread evenly and not drawn at random.
func TestRenewSurvivesLossOfHalfOfItsRequests(t *testing.T) {
	eachStore(t, func(t *testing.T, _, b testClient) {
		l := mustAcquire(t, newClient(t, b.store, lock.Config{TTL: ttl}), "k")
		b.store.set(func(c call) effect { return []effect{loseRequest, loseReply, pass, pass}[c.count%4] })
		time.Sleep(20 * ttl)
		wantKept(t, l)
	})
}

// The store has become slow, so a renewal is sent twice. The conflict of the copy arrives just before
// the acknowledgment, and no time is left to write again.
func TestConflictOfCopyDoesNotOvertakeAcknowledgment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &slowReplies{Store: memory.New()}
		l := mustAcquire(t, newClient(t, s, lock.Config{TTL: ttl}), "k")
		s.slow.Store(true)
		time.Sleep(2 * ttl)
		wantKept(t, l)
	})
}

// slowReplies acknowledges a write after 4 s, and reports a conflict after 3 s.
type slowReplies struct {
	lock.Store
	slow atomic.Bool
}

func (s *slowReplies) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	rev, err := s.Store.CompareAndSwap(ctx, key, old, value)
	delay := 4 * time.Second
	if err != nil {
		delay = 3 * time.Second
	}
	if s.slow.Load() && (fakeRuntime{}).Sleep(ctx, delay) != nil {
		return "", lock.CauseOf(ctx)
	}
	return rev, err
}
