package linearizability

import (
	"context"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A history that violates a promise violates every stronger one.
func TestWeakerPromisesAddNoViolations(t *testing.T) {
	broken := map[string]int{}
	rapid.Check(t, func(t *rapid.T) {
		gen := genHistory
		if rapid.Bool().Draw(t, "retakes") {
			gen = genRetakes
		}
		p, h := gen(t, rapid.IntRange(2, 40).Draw(t, "events"))
		h = addOtherOps(t, h)
		p.NoticeSlack, p.PollEvery, p.LivenessTTLs = time.Second, time.Second, 2
		if rapid.Bool().Draw(t, "stalls") {
			p.Stalls = []history.Stall{{From: time.Second, To: 3 * time.Second}}
		}
		p, q := genPromises(t, p)
		strong, weak := Check(context.Background(), p, h), Check(context.Background(), q, h)
		if strong.Malformed != "" || weak.Malformed != "" {
			t.Fatalf("%s%s\n%s", strong.Malformed, weak.Malformed, historytest.Encode(p, h))
		}
		for i, property := range weak.Properties {
			if property.Verdict != verdict.Violation {
				continue
			}
			broken[property.Name]++
			requireCounterexample(t, property, h)
			before := strong.Properties[i]
			// A token that seems out of order may be due to an early takeover. If the lock promises
			// that there is none, the violation is reported as a breach of that promise.
			if property.Name == verdict.TokenOrder && before.Verdict == verdict.OK && p.Promises.ShortestLease > 0 {
				before, _ = strong.Property(verdict.LockLinearizability)
			}
			if before.Verdict != verdict.Violation && before.Verdict != verdict.Unknown {
				t.Fatalf("%s: %v, but with weaker promises %s\n%s%s", property.Name, before, property.Detail, historytest.Encode(p, h), historytest.Encode(q, h))
			}
		}
	})
	t.Log(broken)
}

// Declaring stalls or lateness never turns a property that held into a violation.
func TestHostStallsAddNoViolations(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p, h := genHistory(t, rapid.IntRange(2, 40).Draw(t, "events"))
		h = addOtherOps(t, h)
		p.NoticeSlack, p.LivenessTTLs = time.Second, 1
		p, _ = genPromises(t, p)
		q := p
		from := rapid.Int64Range(0, 20).Draw(t, "from")
		q.Stalls = []history.Stall{{From: time.Duration(from) * time.Second, To: time.Duration(from+rapid.Int64Range(0, 9).Draw(t, "for")) * time.Second}}
		q.Lateness = time.Duration(rapid.Int64Range(0, int64(time.Second)).Draw(t, "late"))
		kept, stalled := Check(context.Background(), p, h), Check(context.Background(), q, h)
		for i, property := range stalled.Properties {
			if property.Verdict == verdict.Violation && kept.Properties[i].Verdict != verdict.Violation {
				t.Fatalf("%s: %s\n%s", property.Name, property.Detail, historytest.Encode(q, h))
			}
		}
	})
}

// TestUnrelatedEventsKeepViolations adds to a random history calls on another lock at any time,
// and calls on the same lock after it.
func TestUnrelatedEventsKeepViolations(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p, h := genRetakes(t, rapid.IntRange(2, 30).Draw(t, "events"))
		h = addOtherOps(t, h)
		p.NoticeSlack, p.LivenessTTLs = time.Second, 1
		p, _ = genPromises(t, p)
		end, more := h[len(h)-1].At, h
		for range 3 {
			client := oneOf(t, "c0", "c1", "c2")
			more = appendAt(more, genNoise(t, client, "b", false), 1+rapid.Int64Range(0, end/genTick).Draw(t, "at")*genTick)
			// An external modification is not unrelated: it may explain earlier responses.
			later := slices.DeleteFunc(genNoise(t, client, "a", true), func(e history.Event) bool { return e.Op == history.OpTamper })
			more = appendAt(more, later, more[len(more)-1].At+genTick)
		}
		// Nor is the first count of requests: once a history has one, a call without a count was slow.
		if !slices.ContainsFunc(h, func(e history.Event) bool { return e.Requests > 0 }) {
			more = slices.Clone(more)
			for i := range more {
				more[i].Requests = 0
			}
		}
		before, after := Check(context.Background(), p, h), Check(context.Background(), p, more)
		for i, was := range before.Properties {
			if now := after.Properties[i]; was.Verdict == verdict.Violation && now.Verdict != verdict.Violation {
				t.Fatalf("%s: %s\nbecame %v: %s\n%s", was.Name, was.Detail, now.Verdict, now.Detail, historytest.Encode(p, more))
			}
		}
	})
}
