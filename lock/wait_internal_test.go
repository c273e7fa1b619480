package lock

import (
	"context"
	"slices"
	"testing"
	"time"
)

func TestBackoffEndsAtTakeoverTime(t *testing.T) {
	for _, test := range []struct {
		what          string
		left          time.Duration
		known, recall bool
		want          time.Duration
	}{
		{"the attempt knows the holder", time.Millisecond, true, false, time.Millisecond},
		{"the holder is cached", time.Millisecond, false, true, time.Millisecond},
		{"a nanosecond before", 1, true, false, 1},
		{"the lease ends now", 0, true, false, testPoll},
		{"the holder is unknown", time.Millisecond, false, false, testPoll},
	} {
		c, s, rt := newManualClient(t)
		v := s.putView(c, exclusive(3, testHolder("b-1", 0)))
		a := &attempt{c: c, name: "k", o: acquireOptions{mode: Exclusive}}
		if test.known {
			a.v = v
		}
		if test.recall {
			c.cacheView("k", v)
		}
		rt.now += testTakeover - test.left
		if err := a.backOff(t.Context(), 5); err != nil || !slices.Equal(rt.slept, []time.Duration{test.want}) {
			t.Errorf("%s: it slept %v, want %s; %v", test.what, rt.slept, test.want, err)
		}
	}
}

// silentWatch always times out.
type silentWatch struct{ Watcher }

func (silentWatch) Wait(context.Context, string, Revision) (Record, error) {
	return Record{}, errRequestTimeout
}

func TestBackoffDistrustsSilentWatchAfterLongSleep(t *testing.T) {
	for conflicts, reads := range map[int]bool{0: false, 4: false, 5: true} { // backoffs of 1/4, 4 and 8 round trips
		c, s, _ := newManualClient(t)
		c.watcher = silentWatch{}
		a := &attempt{c: c, name: "k", roundTrip: time.Millisecond, backoffs: conflicts}
		if err := a.backOffConflict(t.Context(), s.putView(c, exclusive(3, testHolder("b-1", 0))), maxQueueDoublings); err != nil || (a.v == nil) != reads {
			t.Errorf("after %d conflicts it reads the record: %t, want %t (%v)", conflicts, a.v == nil, reads, err)
		}
	}
}

// The lock is free and other waiters are ahead, so there is no holder to report.
func TestWaitingHookNeedsHolder(t *testing.T) {
	c, s, _ := newManualClient(t)
	c.cfg.Hooks.Waiting = func(e *HeldError) { t.Errorf("got %v", e) }
	free := (&state{token: 3}).withWaiter(waiter{holder: testHolder("b-1", 0), mode: Exclusive})
	a := &attempt{c: c, name: "k", ctx: t.Context(), o: acquireOptions{mode: Exclusive}, v: s.putView(c, free)}
	if err := a.await(t.Context(), c.rt.Now()+time.Second); err != nil {
		t.Error(err)
	}
}

// A session's heartbeat is not in the lock's record, and says nothing about the other
// readers.
func TestRenewalOverdueIgnoresSessionHolders(t *testing.T) {
	c, s, rt := newManualClient(t)
	member := testHolder("r-1", 0)
	member.session = "session.1"
	v := s.putView(c, (&state{}).heldBy(Shared, 3, member, testHolder("r-2", 0)))
	if v.renewalOverdue(rt.now) || !v.renewalOverdue(rt.now+testTTL*5/12) {
		t.Error("want it overdue after 5/12 of a lease, and not at once")
	}
}

// A few very long or very short holds do not move the estimate.
func TestHoldEstimateIgnoresOutliers(t *testing.T) {
	now := time.Second
	v := (*view)(nil)
	for grant, held := range []time.Duration{0, 5, 5, 5, 5, 900, 5, 5, 5, 0, 5, 5, 5, 5, 900, 5, 5, 5} {
		now += held * time.Millisecond
		s := &state{token: 7 + uint64(grant)}
		v = &view{state: s, since: now, readAt: now, hold: estimateHold(v, s, now)}
	}
	if each := v.hold.median; each < 4*time.Millisecond || each > 6*time.Millisecond {
		t.Errorf("median %s", each)
	}
	if same := estimateHold(v, v.state, now+time.Hour); same != v.hold {
		t.Errorf("%v while one holder keeps the lock", same)
	}
	if removed := estimateHold(v, &state{token: 1}, now+time.Hour); removed != (holdEstimate{}) {
		t.Errorf("%v after the record was removed", removed)
	}
	if several := estimateHold(v, &state{token: v.state.token + 100}, now+100*v.hold.median); several.median != v.hold.median {
		t.Errorf("%v after a hundred grants that were not seen", several)
	}
}

func TestSleepTime(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		turns     int
		pace, ttl time.Duration
		want      time.Duration
	}{
		{63, 2 * ms, 10 * time.Second, 59 * 2 * ms * 3 / 4},
		{12, 2 * ms, 10 * time.Second, 8 * 2 * ms * 3 / 4},
		{11, 2 * ms, 10 * time.Second, 0},         // near
		{23, 20 * ms, 10 * time.Second, 250 * ms}, // a hand-off may come meanwhile
		{24, 40 * ms, 10 * time.Second, 500 * ms}, // but not soon
		{23, 200 * ms, 10 * time.Second, 0},       // it would read as often as the watch fires
		{63, 0, 10 * time.Second, 0},              // nothing is known yet
	} {
		if got := sleepTime(c.turns, c.pace, c.ttl); got != c.want {
			t.Errorf("%d turns of %s with a ttl of %s: %s, want %s", c.turns, c.pace, c.ttl, got, c.want)
		}
	}
}
