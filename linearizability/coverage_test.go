package linearizability

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// judge runs everything that takes a history, with little patience.
func judge(t *testing.T, p Params, h History) {
	t.Helper()
	var c Checker
	v := c.Check(context.Background(), p, h)
	if len(v.Properties) != propertyCount {
		t.Fatalf("%d properties", len(v.Properties))
	}
	for _, property := range v.Properties {
		if property.Verdict == Violation {
			checkWitness(t, property.Name, property, h)
		}
	}
	if (Validate(h) == nil) != (v.Malformed == "") && v.Malformed == "" {
		t.Fatal("a malformed history was judged")
	}
	c.Coverage(p, h)
}

func TestCoverageCountsWhatHappened(t *testing.T) {
	p, h := readTestdata(t, "testdata/good-crash-failover.jsonl")
	want := Coverage{
		Acquires: 3, Grants: 3, Contended: 1, Renews: 1, Releases: 2, Takeovers: 1, Crashes: 1,
		Uncontended:   []time.Duration{100 * time.Millisecond, 100 * time.Millisecond},
		Calm:          []time.Duration{100 * time.Millisecond, 100 * time.Millisecond},
		ContendedWait: []time.Duration{9200 * time.Millisecond},
		Failover:      []time.Duration{8200 * time.Millisecond},
	}
	if diff := cmp.Diff(want, CoverageOf(p, h)); diff != "" {
		t.Error(diff)
	}
	p, h = readTestdata(t, "testdata/good-handoff.jsonl")
	got := CoverageOf(p, h)
	if got.Handoffs != 1 || len(got.Handoff) != 1 || got.Handoff[0] != 200*time.Millisecond || got.Takeovers != 0 {
		t.Errorf("%+v", got)
	}
	p, h = readTestdata(t, "testdata/good-paused-holder-unfenced-loses.jsonl")
	got = CoverageOf(p, h)
	if got.Expired != 1 || got.Lost != 1 || got.Rejected != 1 || got.Takeovers != 1 ||
		len(got.Failover) != 1 || got.Failover[0] != 10400*time.Millisecond {
		t.Errorf("%+v", got)
	}
}

func TestCoverageAddIsTheSum(t *testing.T) {
	p, h := contended(4, 500, 3)
	one := CoverageOf(p, h)
	var sum Coverage
	sum.Add(one)
	if diff := cmp.Diff(one, sum); diff != "" {
		t.Error(diff)
	}
	sum.Add(one)
	if sum.Grants != 2*one.Grants || len(sum.Handoff) != 2*len(one.Handoff) {
		t.Error("twice is not the double")
	}
}

func TestPictureShowsTheLockThatWasAskedFor(t *testing.T) {
	for name, file := range testdataNamed(t, "bad") {
		p, h := readTestdata(t, file)
		var page strings.Builder
		err := Visualize(&page, p, h, "a")
		if err != nil && !strings.Contains(err.Error(), "never granted") {
			t.Errorf("%s: %v", name, err)
		}
		if err == nil && !strings.Contains(page.String(), "<html") {
			t.Errorf("%s: no page", name)
		}
		if err := Visualize(&page, p, h, "nobody"); err == nil {
			t.Errorf("%s: a picture of a lock that is not there", name)
		}
	}
}

func TestCheckerThatIsStoppedIsUnknown(t *testing.T) {
	p, h := readTestdata(t, "testdata/bad-token-order-falls.jsonl")
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	if v := Check(ended, p, h); v.Verdict != Unknown || len(v.Properties) != propertyCount {
		t.Errorf("%+v", v)
	}
}

func TestVerdictOutweighsInTheRightOrder(t *testing.T) {
	order := []Status{NotApplicable, OK, Unknown, Violation}
	for i, a := range order {
		for j, b := range order {
			if got := Worst(a, b); got != order[max(i, j)] {
				t.Errorf("Worst(%v, %v) = %v", a, b, got)
			}
		}
	}
	for _, s := range order {
		b, err := s.MarshalText()
		var back Status
		if err != nil || back.UnmarshalText(b) != nil || back != s {
			t.Errorf("%v does not survive its own text %q", s, b)
		}
	}
}

// Whoever finds a free lock for which others wait has to wait, too.
func TestALockThatOthersWaitForIsContended(t *testing.T) {
	p, h := readTestdata(t, "testdata/good-fairness-readers-do-not-pass-each-other.jsonl")
	if got := CoverageOf(p, h); len(got.Uncontended) != 1 || len(got.ContendedWait) != 2 {
		t.Errorf("uncontended %v, contended %v", got.Uncontended, got.ContendedWait)
	}
	// c1 asks after the release, but c2 has waited.
	h = History{
		{At: 1, Client: 0, Process: 0, Op: OpAcquire, Phase: Invoke, Lock: "a"},
		{At: 2, Client: 1, Process: 1, Op: OpAcquire, Phase: Invoke, Lock: "a"},
		{At: 3, Client: 0, Process: 0, Op: OpAcquire, Phase: Ok, Lock: "a", Grant: 1},
		{At: 4, Client: 0, Process: 0, Op: OpCrash, Phase: Info},
		{At: 5, Client: 2, Process: 2, Op: OpAcquire, Phase: Invoke, Lock: "a"},
		{At: 6, Client: 1, Process: 1, Op: OpCrash, Phase: Info},
		{At: 7, Client: 2, Process: 2, Op: OpAcquire, Phase: Ok, Lock: "a", Grant: 2},
	}
	if got := CoverageOf(Params{End: 10, Clients: 3}, h); len(got.Uncontended) != 1 || len(got.ContendedWait) != 1 {
		t.Errorf("uncontended %v, contended %v", got.Uncontended, got.ContendedWait)
	}
}

func TestFailoverExcludesWaitOfOldHolder(t *testing.T) {
	h := History{
		{At: 1, Op: OpAcquire, Phase: Invoke, Lock: "a"},
		{At: 50, Op: OpAcquire, Phase: Ok, Lock: "a", Grant: 1},
		{At: 51, Client: 1, Process: 1, Op: OpAcquire, Phase: Invoke, Lock: "a"},
		{At: 59, Op: OpExpire, Phase: Info, Lock: "a", Grant: 1},
		{At: 60, Client: 1, Process: 1, Op: OpAcquire, Phase: Ok, Lock: "a", Grant: 2},
	}
	if diff := cmp.Diff([]time.Duration{10}, CoverageOf(Params{}, h).Failover); diff != "" {
		t.Error(diff)
	}
}

func TestCoverageTakeovers(t *testing.T) {
	call := func(op Op, client int) History {
		invoke := Event{Client: client, Process: client, Lock: "k", Op: op, Phase: Invoke, Grant: int64(client + 1)}
		ok := invoke
		if ok.Phase = Ok; op == OpAcquire {
			invoke.Grant = 0
		}
		return History{invoke, ok}
	}
	a, b, c, release := call(OpAcquire, 0), call(OpAcquire, 1), call(OpAcquire, 2), call(OpRelease, 0)
	lost := History{{Lock: "k", Op: OpLost, Phase: Info, Grant: 1}}
	for name, test := range map[string]struct {
		calls         []History
		permits, want int
	}{
		"released":              {[]History{a, release, b}, 1, 0},
		"released too late":     {[]History{a, b, release}, 1, 1},
		"released after a loss": {[]History{a, lost, release, b}, 1, 1},
		"permit released":       {[]History{a, b, release, c}, 2, 0},
		"permit lost":           {[]History{a, b, lost, c}, 2, 1},
	} {
		var h History
		for _, events := range test.calls {
			for _, e := range events {
				e.At = int64(len(h) + 1)
				h = append(h, e)
			}
		}
		if got := CoverageOf(Params{Promises: Promises{Holders: test.permits}}, h).Takeovers; got != test.want {
			t.Errorf("%s: %d takeovers, want %d", name, got, test.want)
		}
	}
}

func TestCoverageCases(t *testing.T) {
	for _, c := range readCases(t, "coverage") {
		one := CoverageOf(script(c.script))
		var sum Coverage
		sum.Add(one)
		got := fmt.Sprintf("%+v", one)
		for field := range strings.SplitSeq(c.want, ", ") {
			if !strings.Contains(" "+strings.Trim(got, "{}")+" ", " "+field+" ") {
				t.Errorf("%s: want %s in %s", c.where, field, got)
			}
		}
		if fmt.Sprintf("%+v", sum) != got {
			t.Errorf("%s: added to nothing it is %+v", c.where, sum)
		}
	}
}

func TestVisualizeShowsTheConflict(t *testing.T) {
	var h History
	for i := range int64(90) {
		h = appendAt(h, events("acquire c0 0-1; release c0 2-3"), 1+4*i)
	}
	h = slices.Delete(h, 4*49+2, 4*50) // token 50 is never released
	p, _ := script("ShortestLease=forever Release=held NoRetake Tokens")
	for _, c := range []struct {
		h           History
		first, last int
	}{{h, 31, 70}, {h[:4*45], 1, 40}, {h[4*11 : 4*50+2], 12, 51}} {
		var page strings.Builder
		if err := Visualize(&page, p, c.h, "a"); err != nil {
			t.Fatal(err)
		}
		for _, token := range []int{c.first - 1, c.first, c.last, c.last + 1} {
			if shown := strings.Contains(page.String(), fmt.Sprintf(`\u003e token %d"`, token)); shown != (c.first <= token && token <= c.last) {
				t.Errorf("token %d shown: %v, want %d to %d", token, shown, c.first, c.last)
			}
		}
	}
	for text, want := range map[string]string{"acquire c0 1-2 fail": "never granted", "acquire c0 1-2; renew c0 3": "malformed"} {
		if err := Visualize(new(strings.Builder), p, events("%s", text), "a"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", text, err, want)
		}
	}
}

func TestVisualizeEndsOpenOperations(t *testing.T) {
	steps := []step{{call: 1, ret: 2}, {call: 9, ret: never}, {call: 3, ret: never}}
	if (&index{end: 5}).clampForever(steps); steps[0].ret != 2 || steps[1].ret != 10 || steps[2].ret != 10 {
		t.Errorf("got %+v", steps)
	}
}
