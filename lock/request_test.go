package lock_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// eachLink runs f for each kind of store, with a client that has the given TTL and otherwise
// the default settings.
func eachLink(t *testing.T, name string, ttl time.Duration, f func(*testing.T, *lock.Client, *link)) {
	for kind, caps := range allCaps {
		run(t, name+", "+kind, func(t *testing.T) {
			s := newLink(memory.New(), caps, 2*time.Millisecond)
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
		{10 * time.Second, 1900 * time.Millisecond}, {10 * time.Second, 4 * time.Second}, {10 * time.Minute, time.Minute},
	} {
		eachLink(t, fmt.Sprint(c), c.ttl, func(t *testing.T, a *lock.Client, s *link) {
			l := mustAcquire(t, a, "k")
			s.setRoundTrip(c.roundTrip)
			time.Sleep(5 * c.ttl)
			wantKept(t, l)
			mustAbandon(t, l)
			s.requests.Store(0)
			mustAcquire(t, a, "other", lock.WithManualRenewal())
			if n := s.requests.Load(); n > 3 { // two reads and a write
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
					time.Sleep(ttl/3 - 5*time.Millisecond)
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
		s.setRoundTrip(100 * time.Millisecond)
		released := startRelease(t.Context(), l)
		time.Sleep(70 * time.Millisecond)
		s.silent.Store(true)
		mustAcquire(t, newClient(t, s.Store, config("b")), "k")
		time.Sleep(100 * time.Millisecond)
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
		s.setRoundTrip(100 * time.Millisecond)
		time.AfterFunc(70*time.Millisecond, func() { s.silent.Store(true) })
		time.AfterFunc(200*time.Millisecond, func() { s.silent.Store(false) })
		if err := operator.ForceRelease(t.Context(), info); err != nil {
			t.Error(err)
		}
		time.Sleep(ttl) // so that a notices
	})
}
