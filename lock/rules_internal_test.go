package lock

import (
	"math/big"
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

// parse returns the state with token 1 and the given holders. An upper-case id is a writer, and a
// lower-case one a reader. An entry expires at time 10, or at 0 if its id ends in "!".
func parse(text string) state {
	s := state{token: 1}
	for _, id := range strings.Fields(text) {
		e := entry{id: id, owner: id, mode: Shared, ttl: 10, observed: true, takeoverAt: 10}
		if id == strings.ToUpper(id) {
			e.mode = Exclusive
		}
		if strings.HasSuffix(id, "!") {
			e.takeoverAt = 0
		}
		s.holders = append(s.holders, e)
	}
	return s
}

// format is the inverse of parse.
func format(s state) string {
	var ids []string
	for _, e := range s.holders {
		ids = append(ids, e.id)
	}
	return strings.Join(ids, " ")
}

func TestAdmit(t *testing.T) {
	for _, c := range []struct {
		name, before, taker, after string
		firstToken, token          uint64
	}{
		{"free", "", "A", "A", 0, 2},
		{"takeover", "A!", "B", "B", 0, 2},
		{"a reader joins readers", "a", "b", "a b", 0, 1},
		{"expired readers are removed", "a! b c!", "d", "b d", 0, 1},
		{"a reader after expired readers gets a new token", "a!", "b", "b", 0, 2},
		{"FirstToken raises the token", "", "A", "A", 7, 7},
		{"FirstToken does not change that of readers", "a", "b", "a b", 7, 1},
	} {
		r, s := rulesFor(&Config{FirstToken: c.firstToken}), parse(c.before)
		if got := r.admit(s, parse(c.taker).holders[0], 0); format(got) != c.after || got.token != c.token {
			t.Errorf("%s: %q with token %d, want %q with %d", c.name, format(got), got.token, c.after, c.token)
		}
		if format(s) != c.before {
			t.Errorf("%s: the argument became %q", c.name, format(s))
		}
	}
}

func TestExcludedUntil(t *testing.T) {
	r := rulesFor(&Config{})
	for holders, want := range map[string][2]time.Duration{ // for a writer, and for a reader
		"": {-never, -never}, "A": {10, 10}, "A!": {0, 0}, "a": {10, -never}, "a! b c!": {10, -never},
	} {
		s := parse(holders)
		if got := [2]time.Duration{r.excludedUntil(s, Exclusive), r.excludedUntil(s, Shared)}; got != want {
			t.Errorf("%q: %d, want %d", holders, got, want)
		}
	}
}

func TestExpiryRemovesOnlyObservedEntries(t *testing.T) {
	s := parse("a b")
	s.holders[1].observed = false // it is being written
	for now, want := range map[time.Duration]string{9: "a b", 10: "b", time.Hour: "b"} {
		if got := format(s.withoutExpired(now)); got != want {
			t.Errorf("at %d: %q, want %q", now, got, want)
		}
	}
}

func TestLossOfGrant(t *testing.T) {
	for token, want := range map[uint64]LostReason{0: LostFreed, 4: LostReset, 5: LostFreed, 6: LostTaken} {
		if got := lossIn(state{token: token}, 5); got != want {
			t.Errorf("token 5 in a record with token %d: %q, want %q", token, got, want)
		}
	}
}

func TestWallClockUntilExpiry(t *testing.T) {
	const ttl, skew = 10 * time.Second, time.Second
	written := time.UnixMilli(1_700_000_000_000)
	e := &entry{ttl: ttl, expiresMillis: expiresMillis(written, ttl, skew)}
	for after, want := range map[time.Duration]time.Duration{
		-time.Hour:                      ttl, // never longer than without a wall clock
		0:                               ttl,
		ttl:                             2*skew + time.Millisecond,
		ttl + 2*skew:                    time.Millisecond,
		ttl + 2*skew + time.Millisecond: 0,
		time.Hour:                       0,
	} {
		if got := untilExpiry(e, written.Add(after), skew); got != want {
			t.Errorf("%s after the write: %s, want %s", after, got, want)
		}
	}
	if got := untilExpiry(&entry{ttl: ttl}, written, skew); got != ttl {
		t.Errorf("without an expiry time: %s", got)
	}
	for wall, want := range map[time.Time]int64{{}: 1, time.UnixMilli(maxExpiresMillis): maxExpiresMillis} {
		if got := expiresMillis(wall, ttl, skew); got != want {
			t.Errorf("a clock that reads %s writes %d, want %d", wall, got, want)
		}
	}
}

// For any two wall clocks within their bounds, an entry lasts a TTL from when it was written.
func TestWallClockExpiryIsNeverEarly(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		draw := func(label string, low, high time.Duration) time.Duration {
			return time.Duration(rapid.Int64Range(int64(low), int64(high)).Draw(t, label))
		}
		ttl, seenAfter := draw("ttl", 1, time.Minute), draw("seen after", 0, time.Minute)
		writer, reader := draw("writer's skew", 1, time.Second), draw("reader's skew", 1, time.Second)
		written := time.UnixMilli(1_700_000_000_000)
		e := &entry{ttl: ttl, expiresMillis: expiresMillis(written.Add(draw("writer's error", -writer, writer)), ttl, writer)}
		if left := untilExpiry(e, written.Add(seenAfter+draw("reader's error", -reader, reader)), reader); seenAfter+left < ttl {
			t.Fatalf("it expires after %s", seenAfter+left)
		}
	})
}
