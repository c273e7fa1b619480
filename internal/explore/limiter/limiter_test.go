package limiter

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// idle returns a limiter that always has CPU time to spare, and room for 24 probes of each share.
func idle() *Limiter { return &Limiter{pace: pace{cpus: 12, blind: true}} }

// full returns a limiter that has room for only minRunning probes.
func full() *Limiter {
	return &Limiter{pace: pace{cpus: 2}, read: func() reading { return reading{runnable: 100} }}
}

func admit(t *testing.T, s *Share, r Request) *Place {
	t.Helper()
	place, err := s.Admit(r)
	if err != nil {
		t.Fatalf("%+v: %v", r, err)
	}
	return place
}

func refuse(t *testing.T, s *Share, r Request, want error) {
	t.Helper()
	if _, err := s.Admit(r); !errors.Is(err, want) {
		t.Fatalf("%+v: got %v, want %v", r, err, want)
	}
}

func TestAtMost(t *testing.T) {
	l := idle()
	l.most = 2
	s := l.NewShare()
	first := admit(t, s, Request{})
	admit(t, s, Request{})
	refuse(t, s, Request{}, ErrNoRoom)
	first.Leave(Outcome{})
	admit(t, s, Request{})
}

func TestExclusion(t *testing.T) {
	plain := Request{}
	alone := Request{Alone: true}
	serial := Request{Serial: true}
	for name, c := range map[string]struct {
		running, next Request
		// want is for a probe of the same share, and wantOther for one of another.
		want, wantOther error
	}{
		"plain":         {plain, plain, nil, nil},
		"wants alone":   {plain, alone, ErrExcluded, ErrExcluded},
		"runs alone":    {alone, plain, ErrExcluded, ErrExcluded},
		"both alone":    {alone, alone, nil, nil},
		"same server":   {serial, serial, ErrExcluded, nil},
		"beside serial": {serial, plain, nil, nil},
	} {
		t.Run(name, func(t *testing.T) {
			for i, want := range []error{c.want, c.wantOther} {
				l := idle()
				shares := []*Share{l.NewShare(), l.NewShare()}
				place := admit(t, shares[0], c.running)
				refuse(t, shares[i], c.next, want)
				place.Leave(Outcome{})
				if want != nil {
					admit(t, shares[i], c.next)
				}
			}
		})
	}
}

func TestEachRetryGetsAQuieterHost(t *testing.T) {
	for retries, want := range []int{24, 12, 6, 3, 1, 1} {
		s := idle().NewShare()
		for range want {
			admit(t, s, Request{Retries: retries})
		}
		if _, err := s.Admit(Request{Retries: retries}); err == nil {
			t.Errorf("after %d retries, more than %d probes run", retries, want)
		}
	}
}

func TestOverloadCoversTheProbesInProgress(t *testing.T) {
	s := idle().NewShare()
	before := admit(t, s, Request{})
	beside := admit(t, s, Request{})
	starved := admit(t, s, Request{})
	got := []bool{before.Leave(Outcome{}), starved.Leave(Outcome{Starved: true})}
	after := admit(t, s, Request{Urgent: true})
	got = append(got, after.Leave(Outcome{}), beside.Leave(Outcome{}))
	if want := []bool{false, false, false, true}; !slices.Equal(got, want) {
		t.Errorf("overloaded: got %v, want %v", got, want)
	}
}

func TestSharesTakeTurns(t *testing.T) {
	l := full()
	a := l.NewShare()
	b := l.NewShare()
	first := admit(t, a, Request{})
	second := admit(t, a, Request{})
	refuse(t, b, Request{}, ErrNoRoom)
	first.Leave(Outcome{})
	refuse(t, a, Request{}, ErrNoRoom) // b has fewer probes
	admit(t, b, Request{}).Leave(Outcome{})

	refuse(t, a, Request{Urgent: true}, nil)
	refuse(t, a, Request{Urgent: true}, ErrNoRoom)
	second.Leave(Outcome{})
	refuse(t, b, Request{}, ErrNoRoom) // the probe of a is urgent
	a.Withdraw()
	admit(t, b, Request{})
}

func TestSharesMakeWayForAProbeThatNeedsTheHostAlone(t *testing.T) {
	l := idle()
	a := l.NewShare()
	b := l.NewShare()
	place := admit(t, a, Request{})
	refuse(t, b, Request{Alone: true}, ErrExcluded)
	refuse(t, a, Request{}, ErrNoRoom)
	place.Leave(Outcome{})
	refuse(t, a, Request{}, ErrNoRoom)
	admit(t, b, Request{Alone: true}).Leave(Outcome{})
	admit(t, a, Request{})
}

func TestSharesMakeWayForARetry(t *testing.T) {
	l := idle()
	a := l.NewShare()
	b := l.NewShare()
	retry := Request{Retries: 4} // needs an empty host
	place := admit(t, a, Request{})
	refuse(t, b, retry, ErrExcluded)
	refuse(t, a, Request{}, ErrNoRoom)
	place.Leave(Outcome{})
	admit(t, b, retry)
	admit(t, a, Request{})
}

func TestCancelCostsNoTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &Limiter{pace: pace{cpus: 2}, read: func() reading { return reading{} }}
		s := l.NewShare()
		admit(t, s, Request{})
		admit(t, s, Request{})
		refuse(t, s, Request{}, ErrNoRoom)
		time.Sleep(firstGap)
		for range 100 {
			admit(t, s, Request{}).Cancel()
		}
	})
}

func TestWaitKeepsTheOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := full().NewShare()
		admit(t, s, Request{Serial: true})
		held := admit(t, s, Request{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var order []int
		var all sync.WaitGroup
		for i := range 5 {
			all.Go(func() {
				// The first probe is excluded for good, and must not hold up the others.
				place, err := s.Wait(ctx, Request{Serial: i == 0})
				if err == nil {
					order = append(order, i)
					time.Sleep(time.Second)
					place.Leave(Outcome{})
				}
			})
			synctest.Wait()
		}
		held.Leave(Outcome{})
		all.Wait()
		if want := []int{1, 2, 3, 4}; !slices.Equal(order, want) {
			t.Errorf("got the order %v, want %v", order, want)
		}
	})
}
