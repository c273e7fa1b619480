package explore

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/explore/limiter"
	"github.com/lockproof/lockproof/internal/wire"
)

// startOrder queues the jobs, each of which lasts a minute, and runs them. It returns their indexes in the
// order of their starts, and how many had started when the first one ended.
func startOrder(t *testing.T, jobs ...job) (order []int, early int) {
	synctest.Test(t, func(t *testing.T) {
		q := queue{share: limiter.New().NewShare()}
		for i, j := range slices.Backward(jobs) {
			j.order = []int{i}
			j.wanted = func() bool {
				order = append(order, i)
				return true
			}
			j.play = func(context.Context) report {
				time.Sleep(time.Minute)
				return report{}
			}
			j.done = func(report) error { return nil }
			q.push(&j)
		}
		for i := range jobs {
			if err := q.step(t.Context()); err != nil {
				t.Fatal(err)
			}
			if i == 0 {
				early = len(order)
			}
		}
	})
	return order, early
}

func TestQueueStartsJobsInOrder(t *testing.T) {
	serial := job{request: limiter.Request{Serial: true}}
	serialSample := job{request: serial.request, Sample: true}
	for name, c := range map[string]struct {
		jobs []job
		want []int
	}{
		"passes an excluded job": {[]job{serial, serial, {}}, []int{0, 2, 1}},
		"passes no sample":       {[]job{serial, serialSample, {}}, []int{0, 1, 2}},
	} {
		if got, _ := startOrder(t, c.jobs...); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestQueueWidensBeforeAnyJobEnds(t *testing.T) {
	if _, early := startOrder(t, job{}, job{}, job{}); early != 3 {
		t.Errorf("%d of 3 jobs had started when the first one ended", early)
	}
}

func TestOutcomeOf(t *testing.T) {
	for name, c := range map[string]struct {
		status          executor.ProbeStatus
		stall           time.Duration
		starved, smooth bool
	}{
		"calm":                  {executor.ProbeOK, 0, false, true},
		"stalled, but decided":  {executor.ProbeOK, time.Second, false, false},
		"undecided for a bug":   {executor.ProbeUnknown, 0, false, false},
		"undecided for a stall": {executor.ProbeUnknown, time.Second, true, false},
	} {
		got := outcomeOf(&executor.Result{
			Params:  history.Params{TTL: time.Second, RequestTimeout: 160, Stalls: []history.Stall{{To: c.stall}}},
			Outcome: &executor.Outcome{Status: c.status},
			// The second request waits at the server by design.
			Requests: []wire.Request{{Delivered: 1, Answered: 51}, {Delivered: 1, Answered: time.Hour}},
		})
		if want := (limiter.Outcome{Starved: c.starved, Smooth: c.smooth, Latency: 50, Tolerance: 10}); got != want {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}
