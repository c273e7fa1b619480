package linearizability

import (
	"context"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
)

// plainlyTooMany reports whether more beliefs conflict at one moment than there are places. All
// readers share one place, and the beliefs of one client may be one lease.
func plainlyTooMany(beliefs []plainBelief, at int64, places int, retakes bool) bool {
	writers, readers := map[int64]bool{}, map[int64]bool{}
	holder := func(b plainBelief) int64 {
		if retakes {
			return int64(b.client)
		}
		return b.grant
	}
	for _, b := range beliefs {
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
			return n+1 > places
		}
	}
	return n > places
}

// The sweep for a semaphore finds what a count at each moment finds, and that for one holder too.
func TestTheHoldersOfASemaphoreAreCounted(t *testing.T) {
	found := map[Status]int{}
	rapid.Check(t, func(t *rapid.T) {
		retakes := rapid.Bool().Draw(t, "retakes")
		gen := genHistory
		if retakes {
			gen = genRetakes
		}
		p, h := gen(t, rapid.IntRange(2, 60).Draw(t, "events"))
		h = withMore(t, h)
		h = slices.DeleteFunc(h, func(e history.Event) bool { return e.Op == history.OpTamper })
		p.Promises.Holders = rapid.IntRange(1, 3).Draw(t, "holders")
		var c Checker
		if err := c.load(&p, h); err != nil {
			t.Fatalf("%v\n%s", err, historytest.Encode(p, h))
		}
		beliefs, want := plainBeliefs(h), OK
		for _, b := range beliefs {
			among := beliefs
			if b.to == b.from { // an instant meets only the beliefs that began before it
				among = slices.DeleteFunc(slices.Clone(beliefs), func(o plainBelief) bool { return o.from >= b.from })
				b.to++
				among = append(among, b)
			}
			if plainlyTooMany(among, b.from, p.Promises.Holders, retakes) {
				want = Violation
			}
		}
		found[want]++
		if got := c.semaphoreExclusion(&p); got.Verdict != want {
			t.Fatalf("%v (%s), counted: %v\n%s", got.Verdict, got.Detail, want, historytest.Encode(p, h))
		}
		if p.Promises.Holders > 1 {
			return
		}
		if one, got := c.mutualExclusion(context.Background(), &p), c.semaphoreExclusion(&p); one.Verdict != got.Verdict || one.Size != got.Size {
			t.Fatalf("one holder: %s; a semaphore for one: %s\n%s", one.Detail, got.Detail, historytest.Encode(p, h))
		}
	})
	t.Log(found)
}

func TestASemaphoreIsNotJudgedAsALockWithOneHolder(t *testing.T) {
	p, h := readTestdata(t, "testdata/bad-mutual-exclusion-by-one-nanosecond.jsonl")
	p.Promises.Holders, p.Promises.Tokens = 2, true
	v := Check(context.Background(), p, h)
	for _, name := range []string{ProtectedEffectFenced, DataKept, HolderAnswers, NoSpuriousRefusal, HandOff, Fairness, RequestBudget} {
		if property, _ := v.Property(name); property.Verdict != NotApplicable || !strings.Contains(property.Detail, "2 clients can hold the lock") {
			t.Errorf("%s: %v: %s", name, property.Verdict, property.Detail)
		}
	}
	if property, _ := v.Property(MutualExclusion); property.Verdict == Violation {
		t.Errorf("two holders of two: %s", property.Detail)
	}
	p.Promises.Tokens = false
	p.Promises.FencedOnly, p.Promises.ShortestLease = true, 1
	if v := Check(context.Background(), p, h); !strings.Contains(v.Malformed, "one holder") {
		t.Errorf("fenced only: %q", v.Malformed)
	}
}
