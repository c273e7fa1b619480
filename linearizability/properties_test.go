package linearizability

import (
	"bytes"
	"context"
	"slices"
	"testing"

	"github.com/anishathalye/porcupine"
	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/slow"
)

// TestDecisionIsThatOfThePlainChecker compares the checker, porcupine on all that
// the checker would give it, and the order alone with a checker that is slow and
// shares nothing with them.
func TestDecisionIsThatOfThePlainChecker(t *testing.T) {
	found := map[Status]int{}
	rapid.Check(t, func(t *rapid.T) {
		p, h := genHistory(t, rapid.IntRange(2, slow.Size(20, 28)).Draw(t, "events"))
		p.Promises.Release = genProof(t)
		found[compareWithPlain(t, p, h)]++
	})
	t.Log(found)
}

func compareWithPlain(t rapid.TB, p history.Params, h history.Events) Status {
	var c Checker
	if err := c.load(&p, h); err != nil {
		t.Fatalf("the generator made %v\n%s", err, historytest.Encode(p, h))
	}
	want := plainVerdict(p, h)
	if want == Unknown {
		return want
	}
	got := c.lockLinearizability(context.Background(), &p)
	if got.Verdict != want {
		t.Fatalf("plainly %v, the checker %v: %s\n%s", want, got.Verdict, got.Detail, historytest.Encode(p, h))
	}
	if want == OK && c.search.porcupineCalls > 0 {
		t.Fatalf("porcupine had to be asked for an order\n%s", historytest.Encode(p, h))
	}
	if len(c.index.locks) == 0 {
		return want
	}
	x, sub := &c.index, &c.search.sub
	x.project(sub, 0, &p)
	if c.search.greedyOrder(sub).kind == noConflict {
		if want != OK {
			t.Fatalf("greedyOrder found an order where there is none\n%s", historytest.Encode(p, h))
		}
	}
	x.projectPruned(sub, 0, &p)
	if at, _ := sub.order(); (at.kind == noConflict) != (want == OK) {
		t.Fatalf("the plain checker says %v, and the conflict of the order is %v\n%s", want, at, historytest.Encode(p, h))
	}
	limit := newBudget(context.Background())
	all := sub.selectAll()
	result := limit.check(sub, x.steps(sub, 0, all, &p))
	if result != porcupine.Unknown && (result == porcupine.Ok) != (want == OK) {
		t.Fatalf("the plain checker says %v, and porcupine %v\n%s", want, result, historytest.Encode(p, h))
	}
	return want
}

func genProof(t *rapid.T) history.ReleaseProof {
	return rapid.SampledFrom([]history.ReleaseProof{history.ReleaseProvesHeld, history.ReleaseProvesGone, history.ReleaseProvesNothing}).Draw(t, "proof")
}

// TestOwnLeasesTakenAgainAreNeverWronglyAccused: where the checker finds that no order
// of the answers fits, there plainly is none. The other way round it is lenient.
func TestOwnLeasesTakenAgainAreNeverWronglyAccused(t *testing.T) {
	found := map[[2]Status]int{}
	rapid.Check(t, func(t *rapid.T) {
		p, h := genRetakes(t, rapid.IntRange(2, 20).Draw(t, "events"))
		// The plain checker lets a call with an unknown outcome take effect at any time.
		p.Disturbed = []history.Interval{{Client: history.AllClients, To: history.Forever}}
		p.Promises.Release = genProof(t)
		var c Checker
		if err := c.load(&p, h); err != nil {
			t.Fatalf("the generator made %v\n%s", err, historytest.Encode(p, h))
		}
		want := plainVerdict(p, h)
		got := c.lockLinearizability(context.Background(), &p)
		found[[2]Status{want, got.Verdict}]++
		if got.Verdict == Violation && want == OK {
			t.Fatalf("plainly %v, the checker %v: %s\n%s", want, got.Verdict, got.Detail, historytest.Encode(p, h))
		}
		if got.Verdict == Unknown {
			t.Fatalf("unknown: %s\n%s", got.Detail, historytest.Encode(p, h))
		}
	})
	t.Logf("plain, checker: %v", found)
}

func TestWriteThenReadIsTheSame(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p, h := genHistory(t, rapid.IntRange(1, 40).Draw(t, "events"))
		for i := range h {
			h[i].Detail = rapid.String().Draw(t, "detail")
			if h[i].Op != history.OpCrash {
				h[i].Lock = rapid.StringN(1, 5, 20).Draw(t, "lock")
			}
		}
		p.Faulty = []history.Interval{{Client: 1, From: 1, To: 1234567890123}}
		p.MaxClockDriftPPM = rapid.Int64Range(0, 999_999).Draw(t, "drift")
		gotP, gotH, err := history.Read(bytes.NewReader([]byte(historytest.Encode(p, h))))
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(p, gotP); diff != "" {
			t.Fatal(diff)
		}
		if diff := cmp.Diff(h, gotH); diff != "" {
			t.Fatal(diff)
		}
	})
}

// TestSweepIsThatOfAllPairs compares the sweep over beliefs with every pair.
func TestSweepIsThatOfAllPairs(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		retakes := rapid.Bool().Draw(t, "retakes")
		gen := genHistory
		if retakes {
			gen = genRetakes
		}
		p, h := gen(t, rapid.IntRange(2, 60).Draw(t, "events"))
		h = withMore(t, h)
		h = slices.DeleteFunc(h, func(e history.Event) bool { return e.Op == history.OpTamper })
		var c Checker
		if err := c.load(&p, h); err != nil {
			t.Fatalf("%v\n%s", err, historytest.Encode(p, h))
		}
		first, count := int64(0), 0
		overlaps := map[[2]int64]bool{} // by start and size
		beliefs := plainBeliefs(h)
		for i, a := range beliefs {
			for _, b := range beliefs[:i] {
				if a.mode == history.Shared && b.mode == history.Shared || retakes && a.client == b.client {
					continue
				}
				if a.from < b.to && b.from < a.to {
					at := max(a.from, b.from)
					overlaps[[2]int64{at, min(a.to, b.to, h[len(h)-1].At) - at}] = true
					if count++; count == 1 || at < first {
						first = at
					}
				}
			}
		}
		got := c.mutualExclusion(context.Background(), &p)
		if got.At != first || count > 0 && !overlaps[[2]int64{got.At, got.Size}] || got.Count != count || (got.Verdict == Violation) != (count > 0) {
			t.Fatalf("sweep: %d overlaps, first at %d (%v); pairs: %d, %d\n%s", got.Count, got.At, got.Verdict, count, first, historytest.Encode(p, h))
		}
	})
}

// TestTokenOrderIsThatOfAllPairs compares the token checker with every pair.
func TestTokenOrderIsThatOfAllPairs(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p, h := genHistory(t, rapid.IntRange(2, 60).Draw(t, "events"))
		p.Promises.Tokens = true
		var c Checker
		if err := c.load(&p, h); err != nil {
			t.Fatal(err)
		}
		known, bad := false, false
		for i := range c.index.grants {
			a := &c.index.grants[i]
			known = known || a.token != 0
			for j := range c.index.grants {
				b := &c.index.grants[j]
				if i == j || a.token == 0 || b.token == 0 {
					continue
				}
				readers := a.mode == history.Shared && b.mode == history.Shared
				bad = bad || a.token == b.token && !readers || a.ok < b.sent && b.token < a.token
			}
		}
		want := OK
		switch {
		case bad:
			want = Violation
		case !known && len(c.index.grants) > 0:
			want = Unknown
		}
		if got := c.tokenOrder(context.Background(), &p); got.Verdict != want {
			t.Fatalf("%v (%s), all pairs: %v\n%s", got.Verdict, got.Detail, want, historytest.Encode(p, h))
		}
	})
}

func TestRunningTimeSkipsPauses(t *testing.T) {
	s := int64(1e9)
	for _, test := range []struct {
		name     string
		faulty   []history.Interval
		from, to int64
	}{
		{"never paused", nil, 10, 15},
		{"paused before", []history.Interval{{0, 1e9, 9e9}}, 10, 15},
		{"paused at the start", []history.Interval{{0, 9e9, 12e9}}, 10, 17},
		{"paused inside", []history.Interval{{0, 11e9, 13e9}}, 10, 17},
		{"paused twice", []history.Interval{{0, 11e9, 13e9}, {0, 14e9, 15e9}}, 10, 18},
		{"pauses overlap", []history.Interval{{0, 11e9, 13e9}, {0, 12e9, 14e9}}, 10, 18},
		{"another client", []history.Interval{{1, 11e9, 13e9}}, 10, 15},
		{"paused after", []history.Interval{{0, 16e9, 17e9}}, 10, 15},
	} {
		if got := afterRunning(test.faulty, 0, test.from*s, 5*s); got != test.to*s {
			t.Errorf("%s: %s, want %ds", test.name, humanize.Time(got), test.to)
		}
	}
}
