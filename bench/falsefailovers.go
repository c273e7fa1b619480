package bench

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/live"
)

// healthyHolders counts the leases lost by holders whose only fault is a bad network.
type healthyHolders struct {
	r *failoverRun

	mu   sync.Mutex
	held time.Duration // summed over all holders
	lost int64
	err  error
}

// falseFailovers measures how often a healthy holder loses its lock, per hour held. A
// holder that loses its lock acquires it again.
func (r *failoverRun) falseFailovers(ctx context.Context) error {
	h := &healthyHolders{r: r}
	runCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	start := time.Now()
	var all sync.WaitGroup
	for i := range r.c.HealthyHolders {
		all.Go(func() {
			if err := h.holder(runCtx, i); err != nil && runCtx.Err() == nil {
				h.mu.Lock()
				h.err = err
				h.mu.Unlock()
				cancel()
			}
		})
	}
	for ends := start.Add(r.c.Healthy); time.Now().Before(ends) && runCtx.Err() == nil; {
		step := min(time.Second, max(time.Until(ends), time.Millisecond))
		_ = sleep(runCtx, step)
		r.advance(step)
	}
	cancel()
	all.Wait()
	if h.held > 0 {
		r.result.Cells = append(r.result.Cells, h.cell(time.Since(start)))
	}
	return h.err
}

// holder holds one lock until ctx is done.
func (h *healthyHolders) holder(ctx context.Context, i int) error {
	c := h.r.c
	opts := ClientOptions{Number: i, Faults: live.NewStoreFaults(fmt.Sprintf("c%d", i), newChoices(h.r.seed+uint64(i)))}
	opts.Faults.AddLoseRequest(c.Network.LossPerMille)
	opts.Faults.AddLoseReply(c.Network.LossPerMille)
	if c.Network.Latency+c.Network.Jitter > 0 {
		proxy, err := live.NewProxy(c.Candidate.Address(i), live.ProxyConfig{Name: fmt.Sprintf("c%d", i), Chooser: newChoices(h.r.seed + uint64(i))})
		if err != nil {
			return err
		}
		defer func() { _ = proxy.Close() }()
		for _, way := range []live.Direction{live.Requests, live.Replies} {
			proxy.AddLatency(way, c.Network.Latency)
			proxy.AddJitter(way, c.Network.Jitter)
		}
		opts.Via = proxy.Addr()
	}
	client, err := c.Candidate.Open(ctx, opts)
	if err != nil {
		return err
	}
	defer client.Close()
	for ctx.Err() == nil {
		if err := h.holdOnce(ctx, client, fmt.Sprintf("healthy-%d", i)); err != nil {
			return err
		}
	}
	return nil
}

// holdOnce acquires the lock and holds it until it is lost or ctx is done.
func (h *healthyHolders) holdOnce(ctx context.Context, client *Client, name string) error {
	l, err := client.Locker.Acquire(ctx, name, noOptions)
	if err != nil {
		return fmt.Errorf("acquire %s: %w", name, err)
	}
	start := time.Now()
	lost := false
	select {
	case <-l.Lost().Done():
		lost = ctx.Err() == nil
	case <-ctx.Done():
	}
	h.mu.Lock()
	h.held += time.Since(start)
	if lost {
		h.lost++
	}
	h.mu.Unlock()
	if !lost && client.Kill != nil {
		client.Kill() // a release over the bad network would be slow
	}
	return nil
}

// cell reports the rate of false failovers with its confidence interval.
func (h *healthyHolders) cell(elapsed time.Duration) result.Cell {
	c, n := h.r.c, h.r.c.Network
	cell := c.Candidate.cell(fmt.Sprintf("healthy/latency=%s/jitter=%s/loss=%d", n.Latency, n.Jitter, n.LossPerMille),
		result.Label{Key: "failure", Value: "none"}, result.Label{Key: "latency", Value: n.Latency.String()}, result.Label{Key: "jitter", Value: n.Jitter.String()}, result.Label{Key: "loss", Value: fmt.Sprintf("%g%%", float64(n.LossPerMille)/10)})
	hours := h.held.Hours()
	low, high := result.PoissonInterval(h.lost)
	cell.Metrics = append(cell.Metrics,
		result.Metric{Name: "false failovers", Unit: "per-hour", Value: float64(h.lost) / hours, Low: low / hours, High: high / hours, Better: result.LowerIsBetter},
		result.Metric{Name: "false failovers seen", Unit: "losses", Value: float64(h.lost)},
		result.Metric{Name: "held", Unit: "s", Value: h.held.Seconds()})
	cell.Notes = append(cell.Notes, fmt.Sprintf(
		"%d holders lost their locks %d times in %s (%s held in total); the rate per holder-hour is extrapolated assuming independent losses",
		c.HealthyHolders, h.lost, elapsed.Round(time.Second), h.held.Round(time.Second)))
	return cell
}
