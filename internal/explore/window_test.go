package explore

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload"
)

func idle() float64 { return 0 }

func TestWindowFollowsTheLoad(t *testing.T) {
	result := func(status executor.ProbeStatus, stall time.Duration) *executor.Result {
		p := history.Params{TTL: time.Second, Stalls: []history.Stall{{To: stall}}}
		return &executor.Result{Params: p, Outcome: &executor.Outcome{Status: status}}
	}
	for name, c := range map[string]struct {
		result *executor.Result
		want   int
	}{
		"calm":                  {result(executor.ProbeOK, 0), workload.MaxWorkers},
		"stalled, but decided":  {result(executor.ProbeOK, time.Second), workload.WorkersPerCPU},
		"undecided for a bug":   {result(executor.ProbeUnknown, 0), workload.WorkersPerCPU},
		"undecided for a stall": {result(executor.ProbeUnknown, time.Second), 2},
	} {
		w := newWindow(1, idle)
		for range 2 * workload.MaxWorkers {
			w.enter()
			w.leave(c.result)
		}
		if int(w.size) != c.want {
			t.Errorf("%s: the window has %v places, want %d", name, w.size, c.want)
		}
	}
}

func TestWindowShrinksWhileRequestsQueueUp(t *testing.T) {
	w := newWindow(1, idle)
	for _, c := range []struct {
		latency time.Duration
		want    int
	}{{50 * time.Millisecond, workload.MaxWorkers}, {61 * time.Millisecond, 2}, {60 * time.Millisecond, workload.MaxWorkers}} {
		for range 4 * workload.MaxWorkers {
			w.enter()
			w.leave(&executor.Result{
				Params: history.Params{RequestTimeout: 160 * time.Millisecond}, Outcome: &executor.Outcome{Status: executor.ProbeOK},
				Requests: []wire.Request{{Delivered: 1, Answered: 1 + c.latency}, {Delivered: 1, Answered: time.Hour}},
			})
		}
		if int(w.size) != c.want {
			t.Errorf("at a latency of %s, the window has %v places, want %d", c.latency, w.size, c.want)
		}
	}
}

func TestWindowLeavesTheCPUsTimeToSpare(t *testing.T) {
	for _, c := range []struct {
		others, perProbe float64
		least, most      int
	}{{0, 0.02, 38, 41}, {0.4, 0.02, 18, 21}, {1, 0.02, workload.WorkersPerCPU, workload.WorkersPerCPU}} {
		var w window
		w = newWindow(1, func() float64 { return c.others + c.perProbe*w.size })
		for range 1000 {
			w.enter()
			w.leave(&executor.Result{Outcome: &executor.Outcome{Status: executor.ProbeOK}})
		}
		if int(w.size) < c.least || int(w.size) > c.most {
			t.Errorf("%+v: the window has %v places", c, w.size)
		}
	}
}

func TestLoadIsThatSinceTheLastReading(t *testing.T) {
	var m cpuMeter
	for _, c := range []struct {
		stat string
		want float64
	}{{"", 0}, {"cpu  900 0 0 100 0 0 0 0 0 0\ncpu0 1", 0}, {"cpu  910 5 5 160 15 1 2 2 0 0\n", 0.25}, {"cpu  910 5 5 160 15 1 2 2 0 0\n", 0.25}} {
		if m.update(c.stat); m.share != c.want {
			t.Errorf("after %q, the load is %v, want %v", c.stat, m.share, c.want)
		}
	}
}
