package linearizability

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
)

// judge runs everything that takes a history, with little patience.
func judge(t *testing.T, p history.Params, h history.Events) {
	t.Helper()
	var c Checker
	v := c.Check(context.Background(), p, h)
	if len(v.Properties) != numProperties {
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
	p, h := historytest.Contended(4, 500, 3)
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
	if v := Check(ended, p, h); v.Verdict != Unknown || len(v.Properties) != numProperties {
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
	h = history.Events{
		{At: 1, Client: 0, Process: 0, Op: history.OpAcquire, Phase: history.Invoke, Lock: "a"},
		{At: 2, Client: 1, Process: 1, Op: history.OpAcquire, Phase: history.Invoke, Lock: "a"},
		{At: 3, Client: 0, Process: 0, Op: history.OpAcquire, Phase: history.OK, Lock: "a", Grant: 1},
		{At: 4, Client: 0, Process: 0, Op: history.OpCrash, Phase: history.Info},
		{At: 5, Client: 2, Process: 2, Op: history.OpAcquire, Phase: history.Invoke, Lock: "a"},
		{At: 6, Client: 1, Process: 1, Op: history.OpCrash, Phase: history.Info},
		{At: 7, Client: 2, Process: 2, Op: history.OpAcquire, Phase: history.OK, Lock: "a", Grant: 2},
	}
	if got := CoverageOf(history.Params{End: 10, Clients: 3}, h); len(got.Uncontended) != 1 || len(got.ContendedWait) != 1 {
		t.Errorf("uncontended %v, contended %v", got.Uncontended, got.ContendedWait)
	}
}

func TestFailoverExcludesWaitOfOldHolder(t *testing.T) {
	h := history.Events{
		{At: 1, Op: history.OpAcquire, Phase: history.Invoke, Lock: "a"},
		{At: 50, Op: history.OpAcquire, Phase: history.OK, Lock: "a", Grant: 1},
		{At: 51, Client: 1, Process: 1, Op: history.OpAcquire, Phase: history.Invoke, Lock: "a"},
		{At: 59, Op: history.OpExpire, Phase: history.Info, Lock: "a", Grant: 1},
		{At: 60, Client: 1, Process: 1, Op: history.OpAcquire, Phase: history.OK, Lock: "a", Grant: 2},
	}
	if diff := cmp.Diff([]time.Duration{10}, CoverageOf(history.Params{}, h).Failover); diff != "" {
		t.Error(diff)
	}
}

func TestCoverageTakeovers(t *testing.T) {
	call := func(op history.Op, client int) history.Events {
		invoke := history.Event{Client: client, Process: client, Lock: "k", Op: op, Phase: history.Invoke, Grant: int64(client + 1)}
		ok := invoke
		if ok.Phase = history.OK; op == history.OpAcquire {
			invoke.Grant = 0
		}
		return history.Events{invoke, ok}
	}
	a, b, c, release := call(history.OpAcquire, 0), call(history.OpAcquire, 1), call(history.OpAcquire, 2), call(history.OpRelease, 0)
	lost := history.Events{{Lock: "k", Op: history.OpLost, Phase: history.Info, Grant: 1}}
	for name, test := range map[string]struct {
		calls         []history.Events
		permits, want int
	}{
		"released":              {[]history.Events{a, release, b}, 1, 0},
		"released too late":     {[]history.Events{a, b, release}, 1, 1},
		"released after a loss": {[]history.Events{a, lost, release, b}, 1, 1},
		"permit released":       {[]history.Events{a, b, release, c}, 2, 0},
		"permit lost":           {[]history.Events{a, b, lost, c}, 2, 1},
	} {
		var h history.Events
		for _, events := range test.calls {
			for _, e := range events {
				e.At = int64(len(h) + 1)
				h = append(h, e)
			}
		}
		if got := CoverageOf(history.Params{Promises: history.Promises{Holders: test.permits}}, h).Takeovers; got != test.want {
			t.Errorf("%s: %d takeovers, want %d", name, got, test.want)
		}
	}
}

func TestCoverageCases(t *testing.T) {
	for _, c := range readCases(t, "coverage") {
		one := CoverageOf(historytest.Parse(c.script))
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
	var h history.Events
	for i := range int64(90) {
		h = appendAt(h, events("acquire c0 0-1; release c0 2-3"), 1+4*i)
	}
	h = slices.Delete(h, 4*49+2, 4*50) // token 50 is never released
	p, _ := historytest.Parse("ShortestLease=forever Release=held NoRetake Tokens")
	for _, c := range []struct {
		h           history.Events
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
	if (&index{end: 5}).clampOpenSteps(steps); steps[0].ret != 2 || steps[1].ret != 10 || steps[2].ret != 10 {
		t.Errorf("got %+v", steps)
	}
}

func TestStatusText(t *testing.T) {
	if got, want := fmt.Sprint(NotApplicable, NotApplicable+1), "n/a status(4)"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if json.Unmarshal([]byte(`"fine"`), new(Status)) == nil {
		t.Error("accepted an unknown status")
	}
	if b, err := json.Marshal(Status(4)); err == nil {
		t.Errorf("wrote %s", b)
	}
}

func TestVisualizeWriteError(t *testing.T) {
	r, closed := io.Pipe()
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	p, h := historytest.Parse("acquire c0 1-2")
	if err := Visualize(closed, p, h, "a"); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("got %v, want %v", err, io.ErrClosedPipe)
	}
}

func TestCheckRejectsInvalidParams(t *testing.T) {
	if v := Check(t.Context(), history.Params{TTL: -1}, nil); !strings.HasPrefix(v.Malformed, "params: ttl") {
		t.Errorf("malformed: %q", v.Malformed)
	}
}
