package tune

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/lock"
)

// calibration is the latency of a real store for sequential requests from one client.
type calibration struct {
	// Reads and Writes are sorted round-trip times.
	Reads, Writes []time.Duration
	Capabilities  lock.Capabilities
}

// warmUpRoundTrips are discarded while connections open and caches fill.
const warmUpRoundTrips = 50

// calibrate times n reads and n compare-and-swaps, alternating, on an otherwise idle
// store. It deletes its key afterwards.
func calibrate(ctx context.Context, t backend.Instance, n int) (*calibration, error) {
	if n < 2 {
		return nil, fmt.Errorf("calibrate: %d round trips are too few", n)
	}
	connection, err := t.Connect(ctx, 0, "")
	if err != nil {
		return nil, fmt.Errorf("calibrate: %w", err)
	}
	defer connection.Close()
	c, err := measureRoundTrips(ctx, connection.Store, n)
	if err != nil {
		return nil, fmt.Errorf("calibrate %s: %w", t.Describe(), err)
	}
	return c, nil
}

func measureRoundTrips(ctx context.Context, store lock.Store, n int) (_ *calibration, err error) {
	const key = "lockbench-calibration"
	value := []byte(`{"v":1,"token":1000,"mode":"exclusive","holders":[{"id":"0123456789abcdef-1000","owner":"bench","ttl_ms":60000,"beat":1}]}`)
	revision, err := store.CompareAndSwap(ctx, key, "", value)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, store.Delete(context.WithoutCancel(ctx), key, revision)) }()
	c := &calibration{Capabilities: lock.CapabilitiesOf(store)}
	for i := range n + warmUpRoundTrips {
		start := time.Now()
		next, err := store.CompareAndSwap(ctx, key, revision, value)
		write := time.Since(start)
		if err != nil {
			return nil, err
		}
		revision = next
		start = time.Now()
		if _, err := store.Get(ctx, key); err != nil {
			return nil, err
		}
		if i >= warmUpRoundTrips {
			c.Writes = append(c.Writes, write)
			c.Reads = append(c.Reads, time.Since(start))
		}
	}
	slices.Sort(c.Writes)
	slices.Sort(c.Reads)
	return c, nil
}

// quantileSteps is the resolution of a StoreModel's latency tables.
const quantileSteps = 1000

// Model returns a simulated store with the measured latency.
func (c *calibration) Model() StoreModel {
	return StoreModel{
		Watch: c.Capabilities.Watch, ConflictReturnsCurrent: c.Capabilities.ConflictReturnsCurrent,
		Reads: downsample(c.Reads), Writes: downsample(c.Writes),
	}
}

// downsample returns evenly spaced quantiles of sorted, including its minimum and maximum.
func downsample(sorted []time.Duration) []time.Duration {
	if len(sorted) <= quantileSteps+1 {
		return sorted
	}
	table := make([]time.Duration, quantileSteps+1)
	for i := range table {
		table[i] = sorted[i*(len(sorted)-1)/quantileSteps]
	}
	return table
}
