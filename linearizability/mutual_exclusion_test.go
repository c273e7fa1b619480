package linearizability

import (
	"context"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// oracleHold is one hold, derived directly from the events.
type oracleHold struct {
	from, to int64
	client   int
	mode     history.Mode
	grant    int64
}

const never = int64(index.Never)

// oracleHolds lists the holds of a history.
func oracleHolds(h history.Events) []oracleHold {
	var all []oracleHold
	open := map[int64]int{} // grant -> position + 1
	end := func(grant, at int64) {
		if k := open[grant]; k > 0 {
			all[k-1].to = at
			delete(open, grant)
		}
	}
	modes := map[int64]history.Mode{}
	for _, e := range h {
		switch {
		case e.Op == history.OpAcquire && e.Phase == history.OK, e.Op == history.OpResume:
			if e.Op == history.OpAcquire {
				modes[e.Grant] = e.Mode
			}
			all = append(all, oracleHold{from: e.At, to: never, client: e.Client, mode: modes[e.Grant], grant: e.Grant})
			open[e.Grant] = len(all)
		case e.Op == history.OpExpire, e.Op == history.OpLost, e.Op == history.OpRelease && e.Phase == history.Invoke:
			if k := open[e.Grant]; k > 0 && e.Op != history.OpRelease && all[k-1].from == e.At {
				all[k-1].from = never // it was never valid
			}
			end(e.Grant, e.At)
		case e.Op == history.OpCrash:
			for grant, k := range open {
				if all[k-1].client == e.Client {
					end(grant, e.At)
				}
			}
		}
	}
	return slices.DeleteFunc(all, func(b oracleHold) bool { return b.from == never })
}

// Porcupine must agree with a comparison of all pairs.
func TestMutualExclusionMatchesBruteForce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		retakes := rapid.Bool().Draw(t, "retakes")
		gen := genHistory
		if retakes {
			gen = genRetakes
		}
		p, h := gen(t, rapid.IntRange(2, 60).Draw(t, "events"))
		p.Contract.SharedByThreads = retakes
		h = addOtherOps(t, h)
		h = slices.DeleteFunc(h, func(e history.Event) bool { return e.Op == history.OpTamper })
		first, count := int64(0), 0
		overlaps := map[[2]int64]bool{} // by start and size
		holds := oracleHolds(h)
		for i, a := range holds {
			for _, b := range holds[:i] {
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
		got := CheckExclusion(p, h)
		wrongSize := count > 0 && !overlaps[[2]int64{got.At, got.Size}]
		if got.At != first || wrongSize || (got.Verdict == verdict.Violation) != (count > 0) {
			t.Fatalf("porcupine: %d overlaps, first at %d (%v); pairs: %d, %d\n%s", got.Count, got.At, got.Verdict, count, first, historytest.Encode(p, h))
		}
	})
}

// For a lock that relies on fencing alone, overlapping holds do not affect the verdict.
func TestMutualExclusionIsInformationalIfFencedOnly(t *testing.T) {
	p, h := readTestdata(t, "testdata/bad-mutual-exclusion-in-the-first-of-two-holds.jsonl")
	if v := Check(context.Background(), p, h); v.Verdict != verdict.Violation {
		t.Fatalf("verdict %v", v.Verdict)
	}
	p.Promises.Tokens, p.Promises.FencedOnly = true, true
	v := Check(context.Background(), p, h)
	if property, _ := v.Property(verdict.MutualExclusion); !property.Informational || property.Verdict != verdict.Violation || v.Verdict == verdict.Violation {
		t.Errorf("verdict %v, %+v", v.Verdict, property)
	}
	p.Promises.Tokens, p.Promises.ShortestLease = false, 0
	if v := Check(context.Background(), p, h); !strings.Contains(v.Malformed, "fenced_only needs tokens") {
		t.Errorf("without tokens or a lease: malformed %q", v.Malformed)
	}
	p.Promises.ShortestLease = 1
	if v := Check(context.Background(), p, h); v.Malformed != "" || v.Verdict == verdict.Violation {
		t.Errorf("with a shortest lease: verdict %v, malformed %q", v.Verdict, v.Malformed)
	}
}

// tooManyAt reports whether more holds conflict at one instant than there are permits. All
// readers share one permit, and the holds of one client may be one lease.
func tooManyAt(holds []oracleHold, at int64, permits int, retakes bool) bool {
	writers, readers := map[int64]bool{}, map[int64]bool{}
	holder := func(b oracleHold) int64 {
		if retakes {
			return int64(b.client)
		}
		return b.grant
	}
	for _, b := range holds {
		switch {
		case b.from > at || b.to <= at:
		case b.mode == history.Exclusive:
			writers[holder(b)] = true
		default:
			readers[holder(b)] = true
		}
	}
	n := len(writers)
	for r := range readers {
		if !writers[r] {
			return n+1 > permits
		}
	}
	return n > permits
}

// Porcupine must agree with a count at each instant.
func TestSemaphoreMatchesBruteForce(t *testing.T) {
	found := map[verdict.Status]int{}
	rapid.Check(t, func(t *rapid.T) {
		retakes := rapid.Bool().Draw(t, "retakes")
		gen := genHistory
		if retakes {
			gen = genRetakes
		}
		p, h := gen(t, rapid.IntRange(2, 60).Draw(t, "events"))
		p.Contract.SharedByThreads = retakes
		h = addOtherOps(t, h)
		h = slices.DeleteFunc(h, func(e history.Event) bool { return e.Op == history.OpTamper })
		p.Promises.Holders = rapid.IntRange(1, 3).Draw(t, "holders")
		holds, want := oracleHolds(h), verdict.OK
		for _, b := range holds {
			among := holds
			if b.to == b.from { // an instant meets only the holds that began before it
				among = slices.DeleteFunc(slices.Clone(holds), func(o oracleHold) bool { return o.from >= b.from })
				b.to++
				among = append(among, b)
			}
			if tooManyAt(among, b.from, p.Promises.Holders, retakes) {
				want = verdict.Violation
			}
		}
		found[want]++
		if got := CheckExclusion(p, h); got.Verdict != want {
			t.Fatalf("%v (%s), counted: %v\n%s", got.Verdict, got.Detail, want, historytest.Encode(p, h))
		}
	})
	t.Log(found)
}

func TestSemaphoreSkipsSingleHolderProperties(t *testing.T) {
	p, h := readTestdata(t, "testdata/bad-mutual-exclusion-by-one-nanosecond.jsonl")
	p.Promises.Holders, p.Promises.Tokens = 2, true
	p.Oracle = oracle.Guarantees{Exact: true, GrantsFree: true, HandOff: 1, FairAfter: 1}.Encode()
	v := Check(context.Background(), p, h)
	for _, name := range []string{verdict.ProtectedEffectFenced, verdict.DataKept, oracle.HolderAnswers, oracle.NoSpuriousRefusal, oracle.HandOff, oracle.Fairness} {
		if property, _ := v.Property(name); property.Verdict != verdict.NotApplicable || !property.Unpromised {
			t.Errorf("%s: %v: %s", name, property.Verdict, property.Detail)
		}
	}
	if property, _ := v.Property(verdict.MutualExclusion); property.Verdict == verdict.Violation {
		t.Errorf("two holders of two: %s", property.Detail)
	}
	p.Promises.Tokens = false
	p.Promises.FencedOnly, p.Promises.ShortestLease = true, 1
	if v := Check(context.Background(), p, h); !strings.Contains(v.Malformed, "one holder") {
		t.Errorf("fenced only: %q", v.Malformed)
	}
}
