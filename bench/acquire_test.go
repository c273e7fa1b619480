package bench_test

import (
	"context"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/subjects"
)

func TestAcquireRealStores(t *testing.T) {
	slow.Test(t)
	for backend, requests := range map[string][3]float64{
		// Memory and file return the current record with a conflict. NATS needs a Get,
		// which the lock sends first once others have written.
		"memory": {1, 2, 1}, "file": {1, 2, 1}, "nats": {2, 2, 1},
	} {
		t.Run(backend, func(t *testing.T) {
			const rounds, samples = 9, 5
			r, err := bench.MeasureAcquire(t.Context(), bench.AcquireConfig{
				Candidate: candidate(t, backend, "reference", subjects.Settings{TTL: time.Minute}),
				Rounds:    rounds, Samples: samples, Duration: 200 * time.Millisecond, Clients: []int{3}, Locks: []int{2},
			})
			if err != nil {
				t.Fatal(err)
			}
			for i, name := range []string{"uncontended", "by-turns", "reacquire"} {
				c := cell(t, r, backend+"/"+name)
				if got := metric(t, c, "requests/acquire").Value; got != requests[i] {
					t.Errorf("%s: %g requests, want %g", name, got, requests[i])
				}
				ratio := metric(t, c, "acquire/CAS")
				if len(ratio.Samples) != rounds || ratio.Low <= 0 || ratio.Low > ratio.Value || ratio.Value > ratio.High {
					t.Errorf("%s: ratio %+v", name, ratio)
				}
				for _, d := range []string{"acquire", "release", "raw CAS"} {
					if n := NewDistribution(t, c, d).Count; n != rounds*samples {
						t.Errorf("%s: %d samples of %s", name, n, d)
					}
				}
			}
			checkContended(t, cell(t, r, backend+"/contended/clients=3/locks=2"), 3)
			checkHandOff(t, cell(t, r, backend+"/hand-off/clients=3"))
		})
	}
}

// checkContended checks that the metrics of a contended cell are consistent.
func checkContended(t *testing.T, c result.Cell, clients float64) {
	t.Helper()
	acquires := NewDistribution(t, c, "acquire")
	if grants := metric(t, c, "grants").Value; len(c.Notes) == 0 && grants != float64(acquires.Count) || grants < 1 {
		t.Errorf("%g grants but %d acquire samples", grants, acquires.Count)
	}
	if f := metric(t, c, "fairness").Value; !(f >= 1/clients && f <= 1+1e-9) {
		t.Errorf("fairness %g", f)
	}
	requests, conflicts := metric(t, c, "requests/acquire").Value, metric(t, c, "conflicts/acquire").Value
	if requests < 1 || conflicts > requests-1+1e-9 {
		t.Errorf("%g requests and %g conflicts per acquire", requests, conflicts)
	}
	if handed, reacquires := metric(t, c, result.HandOffCountName).Value, metric(t, c, result.ReacquiredCountName).Value; handed+reacquires > metric(t, c, "grants").Value {
		t.Errorf("%g hand-offs and %g taken again of %g grants", handed, reacquires, metric(t, c, "grants").Value)
	}
	if metric(t, c, "throughput").Value <= 0 || len(metric(t, c, "acquire/CAS").Samples) == 0 {
		t.Errorf("no throughput, or no ratio: %v", c.Metrics)
	}
}

// checkHandOff checks that the lock passed to another client after every release.
func checkHandOff(t *testing.T, c result.Cell) {
	t.Helper()
	handed := metric(t, c, result.HandOffCountName).Value
	if handOffs := NewDistribution(t, c, result.HandOffName); handed < 1 || float64(handOffs.Count) != handed {
		t.Errorf("%g hand-offs but %d samples", handed, handOffs.Count)
	}
	if reacquires := metric(t, c, result.ReacquiredCountName).Value; reacquires != 0 {
		t.Errorf("the releaser reacquired the lock %g times in a hand-off loop", reacquires)
	}
	if metric(t, c, "requests/hand-off").Value < 2 || len(metric(t, c, "hand-off/CAS").Samples) == 0 {
		t.Errorf("want at least 2 requests per hand-off, and a ratio: %v", c.Metrics)
	}
	if bound := metric(t, c, "hand-off/two writes"); len(bound.Samples) == 0 || bound.Value <= 0 {
		t.Errorf("hand-off/two writes = %+v, want a positive value with samples", bound)
	}
}

func TestHandOffCell(t *testing.T) {
	r, err := bench.MeasureAcquire(t.Context(), bench.AcquireConfig{
		Candidate: candidate(t, "memory", "reference", subjects.Settings{}), Rounds: 6, Samples: 5,
		Duration: 500 * time.Millisecond, Clients: []int{4}, Hold: time.Millisecond, Think: time.Microsecond,
	})
	if err != nil {
		t.Fatal(err)
	}
	c := cell(t, r, "memory/hand-off/clients=4")
	checkHandOff(t, c)
	if c.Label("hold") != "1ms" || c.Label("loop") != "turns" {
		t.Errorf("labels %v", c.Labels)
	}
	// With a hold time, acquire latency is mostly sleep.
	for _, c := range r.Cells {
		if _, ok := c.Metric("acquire/CAS"); ok && c.Label("hold") != "" {
			t.Errorf("%s has acquire/CAS despite a hold time", c.Name)
		}
	}
}

// A polling waiter notices a release only at its next poll, by which time the releaser may
// have the lock again. Counting that as a hand-off would make a poll interval look like
// one round trip.
func TestHandOffExcludesReacquire(t *testing.T) {
	slow.Test(t)
	const poll = 150 * time.Millisecond
	r, err := bench.MeasureAcquire(t.Context(), bench.AcquireConfig{
		Candidate: pollingCandidate(t, subjects.Settings{TTL: 10 * poll, RenewEvery: poll, PollEvery: poll}), Rounds: 6, Samples: 5,
		Duration: 2 * time.Second, Clients: []int{2}, Hold: time.Millisecond,
	})
	if err != nil {
		t.Fatal(err)
	}
	free := cell(t, r, "memory/lockgate-2020/contended/clients=2/locks=1")
	handed, reacquires := metric(t, free, result.HandOffCountName).Value, metric(t, free, result.ReacquiredCountName).Value
	if reacquires < 3*handed || NewDistribution(t, free, result.ReacquiredName).Count != int64(reacquires) {
		t.Errorf("%g handed on, %g taken again", handed, reacquires)
	}
	if !strings.Contains(strings.Join(free.Notes, "\n"), "the releaser reacquired the lock") {
		t.Errorf("notes %q", free.Notes)
	}
	turns := cell(t, r, "memory/lockgate-2020/hand-off/clients=2")
	q, ok := NewDistribution(t, turns, result.HandOffName).Quantile(0.5)
	if !ok || time.Duration(q.Value) < poll/20 || metric(t, turns, result.ReacquiredCountName).Value != 0 {
		t.Errorf("median hand-off with poll interval %s = %s", poll, time.Duration(q.Value))
	}
	for _, m := range []string{"hand-off/CAS", "acquire/CAS"} {
		if _, ok := turns.Metric(m); ok {
			t.Errorf("unexpected metric %s for polling waiters", m)
		}
	}
	if fraction := metric(t, turns, "hand-off/poll").Value; fraction <= 0 {
		t.Errorf("hand-off/poll is %g", fraction)
	}
}

// The store stalls once for 150ms. A closed loop sends nothing meanwhile, so it records
// one slow acquire among thousands.
func TestOpenLoopSeesStall(t *testing.T) {
	slow.Test(t)
	const stall = 150 * time.Millisecond
	var due atomic.Int64
	c := slowCandidate(t, subjects.Settings{}, func(int) time.Duration { return time.Duration(due.Swap(0)) })
	const length = 2 * time.Second
	r, err := bench.MeasureAcquire(t.Context(), bench.AcquireConfig{
		Candidate: c, Rounds: 6, Samples: 5, Duration: length, Clients: []int{1}, Rates: []float64{400},
		Progress: func(done, _ time.Duration) {
			if done >= 3*length { // the uncontended cells are done
				due.Store(int64(stall))
			}
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	p99 := func(name string) time.Duration {
		d := NewDistribution(t, cell(t, r, name), "acquire")
		if d.Max < int64(stall) {
			t.Errorf("%s: the stall is missing: at most %s", name, time.Duration(d.Max))
		}
		q, _ := d.Quantile(0.99)
		return time.Duration(q.Value)
	}
	closed, open := p99("memory/contended/clients=1/locks=1"), p99("memory/open/clients=1/locks=1/rate=400")
	if closed >= stall/2 || open < stall/2 {
		t.Errorf("p99 is %s in the closed loop, and %s in the open one", closed, open)
	}
}

func TestOpenLoopReportsOverload(t *testing.T) {
	slow.Test(t)
	c := slowCandidate(t, subjects.Settings{}, func(int) time.Duration { return 5 * time.Millisecond })
	r, err := bench.MeasureAcquire(t.Context(), bench.AcquireConfig{
		Candidate: c, Rounds: 6, Samples: 5, Duration: 500 * time.Millisecond, Clients: []int{1}, Rates: []float64{1000},
	})
	if err != nil {
		t.Fatal(err)
	}
	open := cell(t, r, "memory/open/clients=1/locks=1/rate=1000")
	offered, achieved := metric(t, open, "offered").Value, metric(t, open, "throughput").Value
	if math.Abs(offered-1000) > 1 || achieved > 200 {
		t.Errorf("offered %g, achieved %g", offered, achieved)
	}
	if notes := strings.Join(open.Notes, "\n"); !strings.Contains(notes, "were offered and") || !strings.Contains(notes, "not started") {
		t.Errorf("notes: %s", notes)
	}
	if d := NewDistribution(t, open, "acquire"); d.Count != 500 {
		t.Errorf("got %d samples, want 500", d.Count)
	}
}

func TestAcquireMinimalClient(t *testing.T) {
	inner := candidate(t, "memory", "reference", subjects.Settings{})
	minimal := bench.Candidate{
		Name: "elsewhere", Settings: inner.Settings,
		Open: func(ctx context.Context, o bench.ClientOptions) (*bench.Client, error) {
			c, err := inner.Open(ctx, bench.ClientOptions{Number: o.Number})
			if err != nil {
				return nil, err
			}
			return &bench.Client{Locker: c.Locker, Close: c.Close}, nil
		},
	}
	r, err := bench.MeasureAcquire(t.Context(), bench.AcquireConfig{Candidate: minimal, Rounds: 6, Samples: 5, Duration: 100 * time.Millisecond, Clients: []int{2}})
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"elsewhere/reacquire", "elsewhere/contended/clients=2/locks=1"} {
		c := cell(t, r, name)
		if NewDistribution(t, c, "acquire").Count < 1 {
			t.Errorf("%s: nothing was measured", name)
		}
		for _, m := range []string{"acquire/CAS", "requests/acquire"} {
			if got, ok := c.Metric(m); ok {
				t.Errorf("%s has %+v", name, got)
			}
		}
	}
	_, err = bench.MeasureFailover(t.Context(), bench.FailoverConfig{Candidate: minimal, Failures: []bench.Failure{bench.Crash}})
	if err == nil || !strings.Contains(err.Error(), "cannot be killed") {
		t.Errorf("a failover of it: %v", err)
	}
}

func TestAcquireNATSLockModel(t *testing.T) {
	r, err := bench.MeasureAcquire(t.Context(), bench.AcquireConfig{
		Candidate: candidate(t, "nats", "natslock", bench.NATSLockSettings()), Rounds: 6, Samples: 5, Duration: 200 * time.Millisecond,
	})
	if err != nil {
		t.Fatal(err)
	}
	if got := metric(t, cell(t, r, "nats/natslock/reacquire"), "requests/acquire").Value; got != 2 {
		t.Errorf("requests/acquire = %g, want 2 (Get and Put)", got)
	}
}

func TestAcquireInterrupted(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r, err := bench.MeasureAcquire(ctx, bench.AcquireConfig{
		Candidate: candidate(t, "memory", "reference", subjects.Settings{}), Rounds: 6, Samples: 5, Clients: []int{2}, Duration: time.Hour,
		Progress: func(done, _ time.Duration) {
			if done == 3*time.Hour {
				time.AfterFunc(50*time.Millisecond, cancel)
			}
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	if !r.Incomplete || !strings.Contains(strings.Join(r.Notes, "\n"), "interrupted") {
		t.Errorf("%+v", r)
	}
	cell(t, r, "memory/reacquire")
}

func TestAcquireInvalidConfig(t *testing.T) {
	good := candidate(t, "memory", "reference", subjects.Settings{})
	for want, c := range map[string]bench.AcquireConfig{
		"has no name":     {},
		"clients 0":       {Candidate: good, Clients: []int{0}},
		"clients 5000":    {Candidate: good, Clients: []int{5000}},
		"locks -1":        {Candidate: good, Locks: []int{-1}},
		"rounds -1":       {Candidate: good, Rounds: -1},
		"samples":         {Candidate: good, Samples: 1 << 30},
		"rate NaN":        {Candidate: good, Clients: []int{1}, Rates: []float64{math.NaN()}},
		"rate +Inf":       {Candidate: good, Clients: []int{1}, Rates: []float64{math.Inf(1)}},
		"schedules no":    {Candidate: good, Clients: []int{1}, Rates: []float64{1}, Duration: time.Millisecond},
		"a rate requires": {Candidate: good, Rates: []float64{1}},
		"duration -1s":    {Candidate: good, Duration: -time.Second},
		"hold -1s":        {Candidate: good, Hold: -time.Second},
		"has no Open":     {Candidate: bench.Candidate{Name: "x", Settings: good.Settings}},
	} {
		if r, err := bench.MeasureAcquire(t.Context(), c); err == nil || r != nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", want, err)
		}
	}
}
