package bench

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/subjects"
)

// held measures the cost of holding many locks in one client. Goroutines and memory are
// the difference between holding the locks and having released them, which excludes the
// records of an embedded server.
func (r *acquireRun) held(ctx context.Context) (result.Cell, error) {
	client, _, err := r.client(ctx, 0)
	if err != nil || client.Counts == nil {
		return result.Cell{}, err
	}
	leases, acquires, err := r.acquireMany(ctx, client)
	start, before := time.Now(), client.Counts()
	if err == nil {
		err = sleep(ctx, 3*r.c.Candidate.Settings.RenewEvery)
	}
	requests := float64(client.Counts().Sub(before).Requests) / time.Since(start).Seconds()
	goroutines, bytes := inUse()
	lost := releaseMany(ctx, leases)
	if err != nil {
		return result.Cell{}, err
	}
	goroutinesLeft, bytesLeft := inUse()
	n := float64(r.c.Held)
	c := r.c.Candidate.cell(fmt.Sprint("held/locks=", r.c.Held))
	c.AddDistribution(result.NewDistribution("acquire", acquires))
	c.Metrics = []result.Metric{
		{Name: "requests/s", Unit: "requests", Value: requests, Better: result.LowerIsBetter},
		{Name: "goroutines/lock", Unit: "goroutines", Value: max(0, goroutines-goroutinesLeft) / n, Better: result.LowerIsBetter},
		{Name: "bytes/lock", Unit: "bytes", Value: max(0, bytes-bytesLeft) / n, Better: result.LowerIsBetter},
		{Name: "leases lost", Unit: "leases", Value: float64(lost), Better: result.LowerIsBetter},
	}
	return c, nil
}

// acquireMany returns the acquired leases and their latencies, even on error.
func (r *acquireRun) acquireMany(ctx context.Context, client *Client) (leases []subjects.Lease, took []time.Duration, err error) {
	for range r.c.Held {
		name, start := r.key("held"), time.Now()
		runCtx, cancel := r.c.Candidate.withAcquireTimeout(ctx)
		l, err := client.Locker.Acquire(runCtx, name, noOptions)
		cancel()
		if err != nil {
			return leases, took, fmt.Errorf("acquire %s: %w", name, err)
		}
		leases, took = append(leases, l), append(took, time.Since(start))
	}
	return leases, took, nil
}

// releaseMany releases the leases and returns how many had been lost. After the first
// failed release it no longer waits for the store.
func releaseMany(ctx context.Context, leases []subjects.Lease) (lost int) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, l := range leases {
		if l.Lost().Err() != nil {
			lost++
		} else if l.Release(ctx) != nil {
			cancel()
		}
	}
	return lost
}

// inUse returns the number of goroutines and the bytes of live heap and stacks.
func inUse() (goroutines, bytes float64) {
	runtime.GC()
	runtime.GC() // the first cycle keeps what pools and stopped timers refer to
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(runtime.NumGoroutine()), float64(m.HeapAlloc + m.StackInuse)
}
