package linearizability

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
)

func TestCoverageCounts(t *testing.T) {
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

func TestCoverageAdd(t *testing.T) {
	p, h := historytest.Contended(4, 500, 3)
	one := CoverageOf(p, h)
	var sum Coverage
	sum.Add(one)
	if diff := cmp.Diff(one, sum); diff != "" {
		t.Error(diff)
	}
	sum.Add(one)
	if sum.Grants != 2*one.Grants || len(sum.Handoff) != 2*len(one.Handoff) {
		t.Error("adding twice does not double the counts")
	}
}

// An acquire of a free lock that already has waiters is contended.
func TestCoverageCountsWaitersAsContention(t *testing.T) {
	p, h := readTestdata(t, "testdata/good-fairness-readers-do-not-pass-each-other.jsonl")
	if got := CoverageOf(p, h); len(got.Uncontended) != 1 || len(got.ContendedWait) != 2 {
		t.Errorf("uncontended %v, contended %v", got.Uncontended, got.ContendedWait)
	}
	// c2 finds the lock free, but c1 is already waiting.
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

func TestCoverageFailoverExcludesOldHoldersWait(t *testing.T) {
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
			t.Errorf("%s: added to zero it is %+v", c.where, sum)
		}
	}
}
