package linearizability

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func TestLinearizabilityMatchesOracle(t *testing.T) {
	found := map[verdict.Status]int{}
	rapid.Check(t, func(t *rapid.T) {
		p, h := genHistory(t, rapid.IntRange(2, slow.Size(20, 28)).Draw(t, "events"))
		p.Promises.Release = genProof(t)
		found[compareWithOracle(t, p, h)]++
	})
	t.Log(found)
}

// checked returns one property of a history, which must be valid. It is OK even if nothing could have violated it.
func checked(t rapid.TB, name string, p history.Params, h history.Events) verdict.Property {
	v := Check(context.Background(), p, h)
	if v.Malformed != "" {
		t.Fatalf("malformed history: %v\n%s", v.Malformed, historytest.Encode(p, h))
	}
	property, _ := v.Property(name)
	if property.Verdict == verdict.NotApplicable {
		property.Verdict = verdict.OK
	}
	return property
}

// compareWithOracle requires the checker to find exactly the violations that the oracle finds. The order of two
// readers' tokens is left to token-order, and a call that fails at the instant of its grant is taken to prove nothing.
func compareWithOracle(t rapid.TB, p history.Params, h history.Events) verdict.Status {
	want, got := oracleVerdict(p, h), checked(t, verdict.LockLinearizability, p, h)
	missed := want == verdict.Violation && got.Verdict == verdict.OK
	if missed && (failsAtGrant(h) || checked(t, verdict.TokenOrder, p, h).Verdict == verdict.Violation) {
		return want
	}
	if want != verdict.Unknown && got.Verdict != want {
		t.Fatalf("oracle %v, checker %v: %s\n%s", want, got.Verdict, got.Detail, historytest.Encode(p, h))
	}
	return want
}

func failsAtGrant(h history.Events) bool {
	granted, invoked := map[int64]int64{}, map[[2]int64]int64{}
	return slices.ContainsFunc(h, func(e history.Event) bool {
		call := [2]int64{e.Grant, int64(e.Op)}
		switch {
		case e.Op == history.OpAcquire:
			granted[e.Grant] = e.At
		case e.Phase == history.Invoke:
			invoked[call] = e.At
		case e.Phase == history.Fail && e.Grant != 0:
			return invoked[call] == granted[e.Grant]
		}
		return false
	})
}

// denseScript returns a few calls within a few nanoseconds, so that most times coincide with a
// boundary of something else.
func denseScript(r *rand.Rand) string {
	pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	s := "TTL=4 NoRetake ShortestLease=4 ShortestHold=" + pick("2", "9") + " Release=" + pick("held", "gone", "nothing") + pick("", " Tokens")
	now := 0
	span := func() string {
		from := now + r.IntN(2)
		now = from + r.IntN(3)
		return fmt.Sprintf(" %d-%d", from, now)
	}
	until := func() string { return pick("", " NotApplied", fmt.Sprint(" NotAfter=", now+1)) }
	for i := range 1 + r.IntN(3) {
		c := pick(" c0", " c1")
		s += "; acquire" + c + span() + pick("", "", " shared") + fmt.Sprint(" Token=", max(0, 2*i+r.IntN(4)))
		if r.IntN(3) == 0 {
			s += "; renew" + c + span() + pick("", " fail")
		}
		if r.IntN(4) > 0 {
			failed := r.IntN(3) == 0
			if !failed {
				now++ // else the oracle lets the release precede its own grant
			}
			if s += "; release" + c + span(); failed {
				s += " fail"
			} else {
				s += pick("", " info"+until())
			}
		}
		now = max(0, now+1-r.IntN(4))
	}
	end := now + 2
	for range r.IntN(3) {
		now = r.IntN(1 + end/2)
		s += "; acquire" + pick(" c0", " c1") + span()
		s += " info" + pick("", " shared") + until()
	}
	for range r.IntN(3) {
		now = r.IntN(end)
		s += "; acquire c2" + span() + " fail Holder=" + pick("1", "2")
	}
	return s
}

// newRand returns a generator whose seed is that of rapid, or else new.
func newRand(t *testing.T) *rand.Rand {
	seed := cmp.Or(flag.Lookup("rapid.seed").Value.(flag.Getter).Get().(uint64), rand.Uint64())
	t.Logf("-rapid.seed=%d", seed)
	return rand.New(rand.NewPCG(seed, 1))
}

func TestLinearizabilityMatchesOracleOnDenseHistories(t *testing.T) {
	r, found := newRand(t), map[verdict.Status]int{}
	n := slow.Size(2_000, 20_000)
	for range n {
		p, h := historytest.Parse(denseScript(r))
		found[compareWithOracle(t, p, h)]++
	}
	if found[verdict.OK] < n/5 || found[verdict.Violation] < n/5 {
		t.Errorf("the histories are one-sided: %v", found)
	}
}

// With retakes, every reported violation must be real. The checker may miss some.
func TestLinearizabilityIsSoundWithRetakes(t *testing.T) {
	found := map[[2]verdict.Status]int{}
	rapid.Check(t, func(t *rapid.T) {
		p, h := genRetakes(t, rapid.IntRange(2, 20).Draw(t, "events"))
		// The oracle lets a call with an unknown outcome take effect at any time.
		p.Disturbed = []history.Interval{{Client: history.AllClients, To: history.Forever}}
		p.Promises.Release = genProof(t)
		want := oracleVerdict(p, h)
		got := checked(t, verdict.LockLinearizability, p, h)
		found[[2]verdict.Status{want, got.Verdict}]++
		if got.Verdict == verdict.Violation && want == verdict.OK {
			t.Fatalf("oracle %v, checker %v: %s\n%s", want, got.Verdict, got.Detail, historytest.Encode(p, h))
		}
		if got.Verdict == verdict.Unknown {
			t.Fatalf("unknown: %s\n%s", got.Detail, historytest.Encode(p, h))
		}
	})
	t.Logf("oracle, checker: %v", found)
}

// Two overlapping acquires of a client may be one lease. A renewal extends it in either order.
func TestRenewalExtendsRetakenLease(t *testing.T) {
	const renewed = "ShortestLease=50 ShortestHold=50 Release=held; acquire c0 0-5; acquire c0 0-15; renew c0 15-20"
	for rival, want := range map[string]verdict.Status{"acquire c1 50-64": verdict.Violation, "acquire c1 50-65": verdict.OK} {
		p, h := historytest.Parse(renewed + "; " + rival)
		if oracle, got := oracleVerdict(p, h), checked(t, verdict.LockLinearizability, p, h); oracle != want || got.Verdict != want {
			t.Errorf("%s: oracle %v, checker %v, want %v: %s", rival, oracle, got.Verdict, want, got.Detail)
		}
	}
}

func TestRetakeAgreesWithOracle(t *testing.T) {
	const lease = "ShortestLease=50 ShortestHold=50 Release=gone; "
	const crashed = lease + "acquire c0 0-5; crash c0 6; "
	for text, want := range map[string]verdict.Status{
		// A client that takes its own lease again does not free the lock in between.
		crashed + "acquire c0 10-70; acquire c1 20-49; release c1 55-60":        verdict.Violation,
		crashed + "acquire c0 10-70; acquire c1 20-50; release c1 55-60":        verdict.OK,
		crashed + "acquire c0 10-70; acquire c1 20-30 Mode=1; release c1 35-40": verdict.Violation,
		crashed + "acquire c0 10-70 Mode=1; acquire c1 20-30; release c1 35-40": verdict.Violation,
		crashed + "acquire c0 10-70 Mode=1; acquire c1 20-30 Mode=1":            verdict.OK,
		crashed + "acquire c0 10-12; release c0 14-16; acquire c1 20-30":        verdict.OK,
		crashed + "acquire c0 10-12 info; acquire c1 20-30":                     verdict.OK,
		// A reader that became a writer shares its token with no later reader.
		"Tokens " + lease + "acquire c0 0-5 Mode=1; acquire c0 6-7 Token=1; acquire c1 70-80 Mode=1 Token=1": verdict.Violation,
		// It may have been a reader first, although it asked to write first.
		"Tokens " + lease + "acquire c1 0-1 Mode=1; release c1 2-3; acquire c0 4-9 Token=1; acquire c0 5-8 Mode=1 Token=1": verdict.OK,
		// A release that has returned does not end the next grant of its process, even at the same instant.
		lease + "acquire c0 0-1; release c0 2-60 fail Process=9; acquire c0 60-60 Process=9; acquire c1 55-60": verdict.Violation,
	} {
		p, h := historytest.Parse(text)
		if oracle, got := oracleVerdict(p, h), checked(t, verdict.LockLinearizability, p, h); oracle != want || got.Verdict != want {
			t.Errorf("%s: oracle %v, checker %v, want %v: %s", text, oracle, got.Verdict, want, got.Detail)
		}
	}
}

func TestContendedHistoryPasses(t *testing.T) {
	p, h := historytest.Contended(5, 20_000, 1)
	v := Check(context.Background(), p, h)
	if v.Verdict != verdict.OK {
		t.Fatalf("%+v", v)
	}
}

// c2 waits throughout, so a linearization may put its grant anywhere. But the lease that c1 stole
// is c0's.
func TestViolationNamesHolderNotWaiter(t *testing.T) {
	var h history.Events
	add := func(second int64, client int, op history.Op, phase history.Phase, grant int64) {
		h = append(h, history.Event{At: second * 1e9, Client: client, Process: client, Lock: "k", Op: op, Phase: phase, Grant: grant})
	}
	add(1, 2, history.OpAcquire, history.Invoke, 0)
	add(2, 0, history.OpAcquire, history.Invoke, 0)
	add(3, 0, history.OpAcquire, history.OK, 1)
	add(4, 1, history.OpAcquire, history.Invoke, 0)
	add(5, 1, history.OpAcquire, history.OK, 2)
	add(40, 2, history.OpAcquire, history.OK, 3)
	p := history.Params{TTL: 10 * time.Second, End: time.Minute, Clients: 3, Promises: history.Promises{ShortestLease: 10 * time.Second}}
	v := Check(t.Context(), p, h)
	if got, _ := v.Property(verdict.LockLinearizability); !strings.Contains(got.Detail, "but c0 still held it") {
		t.Errorf("%s%s", got.Detail, v.Malformed)
	}
}

// A store that rejects requests leaves many acquires indeterminate. Here readers are reported as holders long
// after their leases, each time after such an acquire.
func TestLinearizabilityDecidesManyIndeterminateReaders(t *testing.T) {
	const clients, observer, second = 16, 16, int64(1e9)
	var h history.Events
	add := func(at int64, client, process int, phase history.Phase, holder int) {
		h = append(h, history.Event{At: at, Client: client, Process: process, Lock: "a", Op: history.OpAcquire, Phase: phase, Mode: history.Shared, Holder: reported(holder - 1), Held: holder > 0})
	}
	for c := range clients {
		from := int64(c) * second
		add(from, c, 100*c, history.Invoke, 0)
		add(from+second/2, c, 100*c, history.OK, 0)
		h[len(h)-1].Grant = int64(c + 1)
		for i, phase := range []history.Phase{history.Invoke, history.OK} {
			add(from+second*int64(6+i)/10, c, 100*c, phase, 0)
			h[len(h)-1].Op, h[len(h)-1].Grant = history.OpRelease, int64(c+1)
		}
		for k := range 12 {
			asked, process := from+int64(2+5*k)*second, 100*c+k+1
			add(asked, c, process, history.Invoke, 0)
			add(asked+second/8, c, process, history.Info, 0)
			add(asked+second/4, observer+c, 100*(observer+c), history.Invoke, 0)
			add(asked+second, observer+c, 100*(observer+c), history.Fail, c+1)
		}
	}
	add(290*second, 2*clients, 10_000, history.Invoke, 0)
	add(291*second, 2*clients, 10_000, history.OK, 0)
	h[len(h)-2].Mode, h[len(h)-1].Mode, h[len(h)-1].Grant = history.Exclusive, history.Exclusive, clients+1
	slices.SortStableFunc(h, func(a, b history.Event) int { return cmp.Compare(a.At, b.At) })
	p := history.Params{TTL: time.Second, End: 300 * time.Second, Promises: history.LeasePromises(time.Second, 0)}
	v := Check(t.Context(), p, h)
	if got, _ := v.Property(verdict.LockLinearizability); got.Verdict == verdict.Unknown || got.Verdict == verdict.Violation {
		t.Errorf("%s: %s", got.Verdict, got.Detail)
	}
}
