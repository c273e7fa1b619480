package bench

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"github.com/lockproof/lockproof/subjects"
)

// held measures what it costs one client to hold many locks. Goroutines and memory are those that the process has more while
// it holds them than after it has released them, so that the records of an embedded server do not count.
func (r *acquireRun) held(ctx context.Context) (Cell, error) {
	client, _, err := r.client(ctx, 0)
	if err != nil || client.Counts == nil {
		return Cell{}, err
	}
	leases, acquires, err := r.acquireMany(ctx, client)
	begun, before := time.Now(), client.Counts()
	if err == nil {
		err = pause(ctx, 3*r.c.Candidate.Settings.RenewEvery)
	}
	requests := float64(client.Counts().minus(before).Requests) / time.Since(begun).Seconds()
	goroutines, bytes := inUse()
	lost := releaseMany(ctx, leases)
	if err != nil {
		return Cell{}, err
	}
	goroutinesLeft, bytesLeft := inUse()
	n := float64(r.c.Held)
	c := r.c.Candidate.cell(fmt.Sprint("held/locks=", r.c.Held))
	c.addDistribution(distribution("acquire", acquires))
	c.Metrics = []Metric{
		{Name: "requests/s", Unit: "requests", Value: requests, Better: LowerIsBetter},
		{Name: "goroutines/lock", Unit: "goroutines", Value: max(0, goroutines-goroutinesLeft) / n, Better: LowerIsBetter},
		{Name: "bytes/lock", Unit: "bytes", Value: max(0, bytes-bytesLeft) / n, Better: LowerIsBetter},
		{Name: "leases lost", Unit: "leases", Value: float64(lost), Better: LowerIsBetter},
	}
	return c, nil
}

// acquireMany returns the leases that it has got, also with an error, and how long each took.
func (r *acquireRun) acquireMany(ctx context.Context, client *Client) (leases []subjects.Lease, took []time.Duration, err error) {
	for range r.c.Held {
		name, begun := r.key("held"), time.Now()
		limited, cancel := r.c.Candidate.patiently(ctx)
		l, err := client.Locker.Acquire(limited, name, noOptions)
		cancel()
		if err != nil {
			return leases, took, fmt.Errorf("acquire %s: %w", name, err)
		}
		leases, took = append(leases, l), append(took, time.Since(begun))
	}
	return leases, took, nil
}

// releaseMany releases leases and returns how many had been lost. A store that leaves one release without an
// answer is not waited for again.
func releaseMany(ctx context.Context, leases []subjects.Lease) (lost int) {
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	for _, l := range leases {
		if l.Lost().Err() != nil {
			lost++
		} else if l.Release(ctx) != nil {
			giveUp()
		}
	}
	return lost
}

// inUse returns the goroutines of this process, and the bytes of their stacks and of what they can reach.
func inUse() (goroutines, bytes float64) {
	runtime.GC()
	runtime.GC() // the first leaves what pools and stopped timers still refer to
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(runtime.NumGoroutine()), float64(m.HeapAlloc + m.StackInuse)
}
