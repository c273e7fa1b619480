package lock

import (
	"testing"
	"time"
)

// A few holders that keep the lock for long, or for no time, do not change what is taken to be usual.
func TestThePaceIsThatOfMostHolders(t *testing.T) {
	now := time.Second
	v := (*view)(nil)
	for grant, held := range []time.Duration{0, 5, 5, 5, 5, 900, 5, 5, 5, 0, 5, 5, 5, 5, 900, 5, 5, 5} {
		now += held * time.Millisecond
		s := &state{token: 7 + uint64(grant)}
		v = &view{state: s, since: now, readAt: now, hold: estimateHold(v, s, now)}
	}
	if each := v.hold.median; each < 4*time.Millisecond || each > 6*time.Millisecond {
		t.Errorf("a pace of %s", each)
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

func TestWhoSleepsAndForHowLong(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		turns     int
		pace, ttl time.Duration
		want      time.Duration
	}{
		{63, 2 * ms, 10 * time.Second, 59 * 2 * ms * 3 / 4},
		{12, 2 * ms, 10 * time.Second, 8 * 2 * ms * 3 / 4},
		{11, 2 * ms, 10 * time.Second, 0},         // near
		{23, 20 * ms, 10 * time.Second, 250 * ms}, // it may be handed the lock meanwhile
		{24, 40 * ms, 10 * time.Second, 500 * ms}, // but not soon
		{23, 200 * ms, 10 * time.Second, 0},       // it would look as often as it is told
		{63, 0, 10 * time.Second, 0},              // nothing is known yet
	} {
		if got := sleepTime(c.turns, c.pace, c.ttl); got != c.want {
			t.Errorf("%d turns of %s with a ttl of %s: %s, want %s", c.turns, c.pace, c.ttl, got, c.want)
		}
	}
}
