package bench

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/harness/backend"
)

// interferenceMonitor detects whether concurrent trials disturb each other. An extra
// client samples timer lateness and the baseline, before and during the trials.
type interferenceMonitor struct {
	client *Client
	cancel context.CancelFunc
	done   sync.WaitGroup
	once   sync.Once

	before []time.Duration
	late   []time.Duration
	during []time.Duration
}

const monitorInterval = 10 * time.Millisecond

func (r *failoverRun) monitorInterference(ctx context.Context) (*interferenceMonitor, error) {
	client, err := r.c.Candidate.Open(ctx, ClientOptions{Number: r.trials * (r.c.Waiters + 1)})
	if err != nil {
		return nil, err
	}
	w := &interferenceMonitor{client: client}
	var swap backend.Swap = func(context.Context, []byte) error { return nil }
	if client.Baseline != nil {
		if swap, err = client.Baseline(ctx, fmt.Sprintf("watch-%d", r.trials)); err != nil {
			client.Close()
			return nil, fmt.Errorf("raw compare-and-swap: %w", err)
		}
	}
	for range baselineSamples {
		_, d, err := monitorSample(ctx, swap)
		if err != nil {
			client.Close()
			return nil, err
		}
		w.before = append(w.before, d)
	}
	ctx, w.cancel = context.WithCancel(ctx)
	w.done.Go(func() {
		for {
			late, d, err := monitorSample(ctx, swap)
			if err != nil {
				return
			}
			w.late, w.during = append(w.late, late), append(w.during, d)
		}
	})
	return w, nil
}

// monitorSample sleeps and times one baseline write. It also returns how late it woke.
func monitorSample(ctx context.Context, swap backend.Swap) (late, took time.Duration, err error) {
	start := time.Now()
	if err := sleep(ctx, monitorInterval); err != nil {
		return 0, 0, err
	}
	late = time.Since(start) - monitorInterval
	took, err = timedSwap(ctx, swap, recordValue())
	return late, took, err
}

// stop stops the monitor and waits for it. Its samples may be read afterwards.
func (w *interferenceMonitor) stop() {
	w.once.Do(func() {
		w.cancel()
		w.done.Wait()
		w.client.Close()
	})
}

// maxLateFraction is the p99 timer lateness, as a fraction of the TTL, above which a cell
// gets a note.
const maxLateFraction = 0.02

// describe adds the monitor's samples to c.
func (w *interferenceMonitor) describe(c *result.Cell, ttl time.Duration) {
	if late, ok := result.NewDistribution("wake-up", w.late); ok {
		c.AddDistribution(late, ok)
		if q, ok := late.Quantile(0.99); ok && float64(q.Value) > maxLateFraction*float64(ttl) {
			c.Notes = append(c.Notes, fmt.Sprintf("the machine was busy: 1%% of timers fired more than %s late; use fewer parallel trials or a longer ttl",
				time.Duration(q.Value).Round(time.Millisecond)))
		}
	}
	if w.client.Baseline == nil || len(w.during) == 0 {
		return
	}
	c.AddDistribution(result.NewDistribution("raw CAS", w.during))
	c.Metrics = append(c.Metrics, result.Metric{Name: "CAS beside trials/alone", Unit: "x", Value: result.MedianDuration(w.during) / result.MedianDuration(w.before)})
}
