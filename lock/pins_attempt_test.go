package lock

import (
	"testing"
	"time"
)

// What an attempt knows when its time is up tells whether it may say that somebody else held the
// lock. What a watch told may be old, and so proves less than a reply.
func TestWhatProvesThatALockWasHeld(t *testing.T) {
	held := func(token uint64) *view {
		return &view{state: &state{token: token, mode: Exclusive, holders: []holder{{id: "other"}}}}
	}
	free := func(token uint64) *view { return &view{state: &state{token: token}} }
	for _, c := range []struct {
		what       string
		now, reply *view
		want       bool
	}{
		{"nothing is known", nil, nil, false},
		{"a conflict without a record", nil, held(3), false},
		{"remembered from an earlier call", held(3), nil, false},
		{"a holder in a reply", held(3), held(3), true},
		{"a newer holder, from a watch", held(4), free(3), true},
		{"a free lock, from a watch, whose holder was in a reply", free(4), held(3), false},
		{"an old holder, from a watch, who had released", held(3), free(3), false},
		{"an older holder, from a watch", held(2), held(3), false},
	} {
		if got := (&attempt{v: c.now, lastReply: c.reply}).provenHeld(); got != c.want {
			t.Errorf("%s: %t", c.what, got)
		}
	}
}

// A record may name a session that the client has lost since. Others may end that and take the lock.
func TestALeaseEndsWithTheSessionThatItsRecordNames(t *testing.T) {
	const sent, replied, sessionEnd = 5 * time.Second, 6 * time.Second, 20 * time.Second
	c := &Client{rules: correctRules(), cfg: Config{MaxClockDriftPPM: 10_000}}
	of := func(recorded string, session *Lease) time.Duration {
		a := &attempt{c: c, session: session}
		return a.leaseEnd(sent, replied, holder{ttl: 10 * time.Second, session: recorded})
	}
	session := &Lease{c: c, name: "s2", end: sessionEnd}
	lost := &Lease{c: c, name: "s2", end: sessionEnd, lost: &LostError{}}
	for _, test := range []struct {
		what      string
		got, want time.Duration
	}{
		{"it names none", of("", session), sent + 9900*time.Millisecond},
		{"it names the session of the attempt", of("s2", session), sessionEnd},
		{"it names an earlier one", of("s1", session), sent},
		{"the session was lost", of("s2", lost), sent},
	} {
		if test.got != test.want {
			t.Errorf("%s: it ends at %s, want %s", test.what, test.got, test.want)
		}
	}
}
