package lock

import (
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestDriftIsRoundedUp(t *testing.T) {
	for _, c := range []struct {
		d    time.Duration
		ppm  int64
		want time.Duration
	}{
		{0, 10_000, 0},
		{time.Second, 0, 0},
		{10 * time.Second, 10_000, 100 * time.Millisecond},
		{1, 1, 1},
		{999_999, 1, 1},
		{1_000_000, 1, 1},
		{1_000_001, 1, 2},
		{1_999_999, 500_000, 1_000_000},
		{time.Millisecond, 500_000, 500 * time.Microsecond},
		{maxTTL, 500_000, maxTTL / 2},
	} {
		if got := driftOver(c.d, c.ppm); got != c.want {
			t.Errorf("driftOver(%d, %d) = %d, want %d", c.d, c.ppm, got, c.want)
		}
	}
}

func TestDriftAgreesWithExactArithmetic(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := rapid.Int64Range(0, int64(maxTTL)).Draw(t, "d")
		ppm := rapid.Int64Range(0, 500_000).Draw(t, "ppm")
		exact := new(big.Int).Mul(big.NewInt(d), big.NewInt(ppm))
		exact.Add(exact, big.NewInt(999_999)).Div(exact, big.NewInt(1_000_000))
		if got := driftOver(time.Duration(d), ppm); exact.Cmp(big.NewInt(int64(got))) != 0 {
			t.Fatalf("driftOver = %d, want %s", got, exact)
		}
	})
}

func TestLeaseEndAndTakeoverAt(t *testing.T) {
	const sent, seen = 7 * time.Second, 8 * time.Second
	for _, c := range []struct {
		ttl           time.Duration
		ppm           int64
		end, takeover time.Duration
	}{
		{10 * time.Second, 0, 17 * time.Second, 18 * time.Second},
		{10 * time.Second, 10_000, 16900 * time.Millisecond, 18100 * time.Millisecond},
		{10 * time.Second, 500_000, 12 * time.Second, 23 * time.Second},
		{time.Millisecond, 1, sent + 999_999, seen + 1_000_001},
	} {
		if got := leaseEnd(sent, 100*time.Second, c.ttl, c.ppm); got != c.end {
			t.Errorf("leaseEnd(ttl %s, %d ppm) = %s, want %s", c.ttl, c.ppm, got, c.end)
		}
		if got := takeoverAt(seen, c.ttl, c.ppm); got != c.takeover {
			t.Errorf("takeoverAt(ttl %s, %d ppm) = %s, want %s", c.ttl, c.ppm, got, c.takeover)
		}
	}
}

// clock is offset + rate x true time, in exact arithmetic. It is read in whole
// nanoseconds, rounded down.
type clock struct{ offset, rate *big.Rat }

func (c clock) read(trueTime *big.Rat) time.Duration {
	at := new(big.Rat).Mul(c.rate, trueTime)
	at.Add(at, c.offset)
	q := new(big.Int)
	q.Div(at.Num(), at.Denom())
	return time.Duration(q.Int64())
}

// first is the true time at which the clock first reads at.
func (c clock) first(at time.Duration) *big.Rat {
	r := new(big.Rat).SetInt64(int64(at))
	r.Sub(r, c.offset)
	return r.Quo(r, c.rate)
}

func drawClock(t *rapid.T, who string, ppm int64) clock {
	rate := rapid.OneOf(rapid.Just(-ppm), rapid.Just(ppm), rapid.Int64Range(-ppm, ppm)).Draw(t, who+" runs fast by ppm")
	offset := rapid.Int64Range(0, int64(time.Hour)).Draw(t, who+" offset")
	return clock{new(big.Rat).SetInt64(offset), big.NewRat(1_000_000+rate, 1_000_000)}
}

// For any two clocks within the bound, the holder's lease expires before the
// contender may take over. Reading the contender's clock in whole nanoseconds can
// lose up to one, which is added back here; a request takes far longer.
func TestLeaseEndPrecedesTakeoverOnAnyClocks(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ppm := rapid.Int64Range(0, 500_000).Draw(t, "drift ppm")
		ttl := time.Duration(rapid.Int64Range(1, maxTTL.Milliseconds()).Draw(t, "ttl ms")) * time.Millisecond
		holder, contender := drawClock(t, "holder", ppm), drawClock(t, "contender", ppm)

		sent := rapid.Int64Range(0, int64(time.Hour)).Draw(t, "sent")
		applied := sent + rapid.Int64Range(0, int64(time.Hour)).Draw(t, "applied after")
		seen := applied + rapid.Int64Range(0, int64(time.Hour)).Draw(t, "seen after")

		sentAt := holder.read(new(big.Rat).SetInt64(sent))
		seenAt := contender.read(new(big.Rat).SetInt64(seen))
		stops := holder.first(leaseEnd(sentAt, sentAt, ttl, ppm))
		starts := contender.first(takeoverAt(seenAt, ttl, ppm) + 1)
		if stops.Cmp(starts) > 0 {
			t.Fatalf("believes until %s, contender may start at %s", stops.FloatString(3), starts.FloatString(3))
		}
	})
}

func someHolder(id string, seq uint64) holder {
	return holder{id: id, owner: "o" + id, ttl: 10 * time.Second, seq: seq}
}

func TestObserveKeepsFirstSighting(t *testing.T) {
	r := correctRules()
	before := &view{rev: "1", state: exclusive(3, someHolder("a", 5)), seenAt: []time.Duration{time.Second}}
	two := &view{
		rev:    "1",
		state:  &state{token: 3, mode: Shared, holders: []holder{someHolder("a", 5), someHolder("b", 1)}},
		seenAt: []time.Duration{time.Second, 2 * time.Second},
	}
	const now = 9 * time.Second
	for _, c := range []struct {
		name   string
		before *view
		s      *state
		want   []time.Duration
	}{
		{"nothing known", nil, exclusive(3, someHolder("a", 5)), []time.Duration{now}},
		{"same heartbeat", before, exclusive(3, someHolder("a", 5)), []time.Duration{time.Second}},
		{"same heartbeat in another record", before, exclusive(4, someHolder("a", 5)), []time.Duration{time.Second}},
		{"renewed", before, exclusive(3, someHolder("a", 6)), []time.Duration{now}},
		{"another holder with that seq", before, exclusive(4, someHolder("b", 5)), []time.Duration{now}},
		{"freed", before, &state{token: 3}, nil},
		{"was free", &view{rev: "1", state: &state{token: 3}}, exclusive(4, someHolder("a", 0)), []time.Duration{now}},
		{
			"each holder by itself, in any order", two,
			&state{token: 3, mode: Shared, holders: []holder{someHolder("b", 1), someHolder("c", 0), someHolder("a", 6)}},
			[]time.Duration{2 * time.Second, now, now},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			v := r.observe(c.before, "2", c.s, now)
			if v.rev != "2" || v.state != c.s || !slices.Equal(v.seenAt, c.want) {
				t.Errorf("got revision %s, seen at %v, want %v", v.rev, v.seenAt, c.want)
			}
		})
	}
}

func TestObserveTracksEachHolder(t *testing.T) {
	r := correctRules()
	holders := func(seqs ...uint64) *state {
		s := &state{token: 1, mode: Shared}
		for i, b := range seqs {
			s.holders = append(s.holders, holder{id: fmt.Sprint(i), ttl: time.Second, seq: b})
		}
		return s
	}
	first := r.observe(nil, "1", holders(1, 1, 1), 10)
	second := r.observe(first, "2", holders(1, 2, 1), 20)
	if got := fmt.Sprint(second.seenAt); got != "[10ns 20ns 10ns]" {
		t.Errorf("seen at %s", got)
	}
	if got := fmt.Sprint(first.seenAt); got != "[10ns 10ns 10ns]" {
		t.Errorf("seen at first: %s", got)
	}
	if at, free := r.availableAt(second, Exclusive, 0); free || at != 20+time.Second {
		t.Errorf("available at %s, free %v", at, free)
	}
}

func TestStatusOf(t *testing.T) {
	for _, c := range []struct {
		name string
		s    *state
		want grantStatus
	}{
		{"ours", exclusive(5, someHolder("a", 0)), statusHeld},
		{"ours among others, under a later token", &state{token: 7, mode: Shared, holders: []holder{someHolder("b", 0), someHolder("a", 2)}}, statusHeld},
		{"before our grant, held", exclusive(4, someHolder("b", 0)), statusStale},
		{"before our grant, free", &state{token: 4}, statusStale},
		{"free since", &state{token: 5}, statusFreed},
		{"removed", &state{}, statusFreed},
		{"granted since", exclusive(6, someHolder("b", 0)), statusReplaced},
		{"granted and freed since", &state{token: 6}, statusReplaced},
	} {
		if got := statusOf(c.s, "a", 5); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}

func TestAvailableAtWaitsForLastHolder(t *testing.T) {
	r := correctRules()
	long := holder{id: "long", ttl: 20 * time.Second}
	short := holder{id: "short", ttl: time.Second}
	const ppm = 10_000
	for _, c := range []struct {
		name    string
		holders []holder
		seenAt  []time.Duration
		at      time.Duration
		free    bool
	}{
		{"free", nil, nil, 0, true},
		{"one", []holder{short}, []time.Duration{5 * time.Second}, 6010 * time.Millisecond, false},
		{"long first", []holder{long, short}, []time.Duration{0, 5 * time.Second}, 20200 * time.Millisecond, false},
		{"long last", []holder{short, long}, []time.Duration{5 * time.Second, 0}, 20200 * time.Millisecond, false},
		{"short, but seen late", []holder{long, short}, []time.Duration{0, 30 * time.Second}, 31010 * time.Millisecond, false},
		{"on a clock that reads less than zero", []holder{short}, []time.Duration{-time.Hour}, 1010*time.Millisecond - time.Hour, false},
	} {
		at, free := r.availableAt(&view{state: &state{holders: c.holders}, seenAt: c.seenAt}, Exclusive, ppm)
		if at != c.at || free != c.free {
			t.Errorf("%s: %s, %t, want %s, %t", c.name, at, free, c.at, c.free)
		}
	}
}

func TestGrantTokenIncreases(t *testing.T) {
	for _, s := range []*state{{}, {token: 8}, exclusive(8, someHolder("a", 1))} {
		if got := grantToken(s, Exclusive); got != s.token+1 {
			t.Errorf("after token %d: %d", s.token, got)
		}
	}
}

func TestRenewAt(t *testing.T) {
	if got := renewAt(5*time.Second, 3*time.Second); got != 8*time.Second {
		t.Error(got)
	}
}

func TestJitterBounds(t *testing.T) {
	for _, d := range []time.Duration{0, -1} {
		if got := jitter(d, 77); got != 0 {
			t.Errorf("between(%d) = %d", d, got)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		d := rapid.Int64Range(1, int64(maxTTL)).Draw(t, "d")
		got := int64(jitter(time.Duration(d), rapid.Uint64().Draw(t, "r")))
		if got < d-d/4 || got > d+(d+3)/4 {
			t.Fatalf("between(%d) = %d", d, got)
		}
	})
	if lo, hi := jitter(1000, 0), jitter(1000, 500); lo != 750 || hi != 1250 {
		t.Errorf("the bounds are %d and %d, want 750 and 1250", lo, hi)
	}
}

type (
	nilStore   struct{ Store }
	nilRuntime struct{ Runtime }

	mutatingRuntime struct {
		nilRuntime
		mutation string
	}
)

// signature returns the results of r for a few inputs.
func signature(r rules) string {
	held := exclusive(3, someHolder("a", 1))
	read := held.heldBy(Shared, 3, held.holders...).withWaiter(waiter{holder: someHolder("b", 0), mode: Exclusive})
	return fmt.Sprint(r.grantToken(held, Shared), r.compatible(Exclusive, Shared), r.compatible(Shared, Exclusive),
		r.turn(read, "", Shared), r.turn(read, "", Exclusive),
		r.leaseEnd(5, 6, time.Second, 10_000), r.takeoverAt(5, time.Second, 10_000),
		r.sameHeartbeat(someHolder("a", 1), someHolder("a", 2)), r.grantToken(held, Exclusive), r.inDoubtOutcome, r.joinHeartbeat, r.endSession,
		r.successor(read).token, r.successor(read.heldBy("", 3)).token, r.successorFrom(5, 6),
		r.ordered([]string{"b", "a"}),
		r.downgraded(held, "a", someHolder("c", 0)).token, r.downgraded(held, "b", someHolder("c", 0)) == nil)
}

func TestMutationsEachBreakARule(t *testing.T) {
	for m := range mutations() {
		c, err := New(nilStore{}, mutatingRuntime{mutation: m}, Config{})
		if err != nil {
			t.Fatal(err)
		}
		if sound := correctRules(); signature(c.rules) == signature(sound) {
			t.Errorf("%s decides everything as the sound rules do", m)
		}
	}
	_, err := New(nilStore{}, mutatingRuntime{mutation: "none"}, Config{})
	if err == nil || !strings.HasPrefix(err.Error(), `lock: no mutation "none"; there are beat-ignored, `) {
		t.Errorf("an unknown mutation: %v", err)
	}
}

// A holder with a session has no heartbeat in the lock's own record.
func TestWithoutDead(t *testing.T) {
	r := correctRules()
	s := &state{token: 3, mode: Shared, queue: queueOf("W r").queue}
	for _, id := range []string{"me", "silent", "alive", "session"} {
		s.holders = append(s.holders, holder{id: id, ttl: 10 * time.Second})
	}
	s.holders[3].session = "session.1"
	v := &view{state: s, seenAt: []time.Duration{0, 0, time.Second, 0}, headSeenAt: 0}
	for _, c := range []struct {
		now           time.Duration
		holders, left string
	}{
		{10*time.Second - 1, "me silent alive session", "W r"},
		{10 * time.Second, "me alive session", "W r"},
		{11 * time.Second, "me session", "W r"},
		{40*time.Second - 1, "me session", "W r"},
		{40 * time.Second, "me session", "r"},
	} {
		next := r.withoutDead(v, "me", 0, c.now)
		var left []string
		for _, h := range next.holders {
			left = append(left, h.id)
		}
		if got := strings.Join(left, " "); got != c.holders || names(next) != c.left {
			t.Errorf("at %s: held by %q, queue %q; want %q and %q", c.now, got, names(next), c.holders, c.left)
		}
	}
	if len(s.holders) != 4 || names(s) != "W r" {
		t.Error("the record that was read has changed")
	}
	alone := &view{state: exclusive(3, s.holders[0]), seenAt: []time.Duration{0}}
	if alone.state.queue = s.queue; r.withoutDead(alone, "me", 0, time.Hour) != alone.state {
		t.Error("a writer changes the queue")
	}
}
