package lock

import (
	"context"
	"math/big"
	"strconv"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestDriftIsRoundedUp(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := rapid.Int64Range(0, int64(maxTTL)).Draw(t, "d")
		ppm := rapid.Int64Range(0, 500_000).Draw(t, "ppm")
		exact := new(big.Int).Mul(big.NewInt(d), big.NewInt(ppm))
		exact.Add(exact, big.NewInt(999_999)).Div(exact, big.NewInt(1_000_000))
		got := int64(tableAt(0, Config{MaxClockDriftPPM: ppm}).drift(time.Duration(d)))
		if got < exact.Int64() || got > exact.Int64()+ppm {
			t.Fatalf("the drift is %d, want %s or up to %d more", got, exact, ppm)
		}
	})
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
		cfg := Config{MaxClockDriftPPM: ppm}
		h := tableAt(sentAt, cfg).newHold(context.Background(), "k", "a", ttl)
		h.confirm(&view{sentAt: sentAt})
		v := tableAt(seenAt, cfg).observe("k", &view{Holder: &h.holder, revision: "1"})
		stops := holder.first(h.expires)
		starts := contender.first(v.openAt + 1)
		if stops.Cmp(starts) > 0 {
			t.Fatalf("believes until %s, contender may start at %s", stops.FloatString(3), starts.FloatString(3))
		}
	})
}

// For any two wall clocks within their bounds, a holder lasts a TTL from when it was written.
func TestWallClockExpiryIsNeverEarly(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		draw := func(label string, low, high time.Duration) time.Duration {
			return time.Duration(rapid.Int64Range(int64(low), int64(high)).Draw(t, label))
		}
		ttl, seenAfter := draw("ttl", time.Millisecond, time.Minute).Truncate(time.Millisecond), draw("seen after", 0, time.Minute)
		writer, reader := draw("writer's skew", 1, time.Second), draw("reader's skew", 1, time.Second)
		written := time.UnixMilli(1_700_000_000_000)
		h := holder{TTLMillis: ttl.Milliseconds()}.stamped(written.Add(draw("writer's error", -writer, writer)), writer)
		wall := written.Add(seenAfter + draw("reader's error", -reader, reader))
		cfg := Config{MaxClockSkew: reader, WallClock: func() time.Time { return wall }}
		if left := tableAt(0, cfg).observe("k", &view{Holder: h, revision: "1"}).openAt; seenAfter+left < ttl {
			t.Fatalf("it expires after %s", seenAfter+left)
		}
	})
}

// stoppedClock is a Runtime whose time does not pass.
type stoppedClock struct {
	SystemRuntime
	now time.Duration
}

func (c stoppedClock) Now() time.Duration { return c.now }

// tableAt returns a table without a store, whose clock reads now.
func tableAt(now time.Duration, cfg Config) *table {
	return &table{rt: stoppedClock{now: now}, cfg: &cfg, seen: &sightings{}, note: func(string, *view) {}}
}

func TestSightingsAreBoundedButKeepRecentKeys(t *testing.T) {
	var s sightings
	s.earliest("k", sighting{revision: "1", openAt: 10})
	for i := range 3 * maxSightings {
		s.earliest(strconv.Itoa(i), sighting{revision: "1", openAt: 10})
		if i%(maxSightings-1) == 0 && s.earliest("k", sighting{revision: "1", openAt: 20}) != 10 {
			t.Fatalf("after %d other keys, it has forgotten the first sighting", i)
		}
	}
	if n := len(s.byKey.recent) + len(s.byKey.older); n > 2*maxSightings {
		t.Errorf("it remembers %d keys", n)
	}
	if got := s.earliest("k", sighting{revision: "2", openAt: 20}); got != 20 {
		t.Errorf("another revision opens at %d", got)
	}
}
