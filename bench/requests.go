package bench

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// MeasureRequestRate returns the store requests per hour for one lock with one holder and
// n-1 waiters. The candidate's clients must have Counts.
func MeasureRequestRate(ctx context.Context, candidate Candidate, n int) (perLockHour float64, err error) {
	const lockName = "requests"
	ctx, cancel := context.WithCancel(ctx)
	var waiting sync.WaitGroup
	var clients []*Client
	defer func() {
		cancel()
		waiting.Wait()
		closeClients(clients)
	}()
	for i := range n {
		client, err := candidate.Open(ctx, ClientOptions{Number: i})
		if err != nil {
			return 0, err
		}
		clients = append(clients, client)
		if i > 0 {
			// Returns when the deferred cancel runs.
			waiting.Go(func() { _, _ = client.Locker.Acquire(ctx, lockName, noOptions) })
			continue
		}
		lease, err := client.Locker.Acquire(ctx, lockName, noOptions)
		if err != nil {
			return 0, fmt.Errorf("acquire %s: %w", lockName, err)
		}
		defer func() { _ = lease.Release(context.WithoutCancel(ctx)) }()
	}
	if err := sleep(ctx, candidate.Settings.TTL); err != nil {
		return 0, err
	}
	// Count over whole renewal intervals, and long enough to average out the waiters'
	// polls.
	renewals := max(10, int64(10*time.Second/candidate.Settings.RenewEvery))
	if err := awaitRenewals(ctx, clients[0], 1); err != nil {
		return 0, err
	}
	before, start := countAll(clients), time.Now()
	if err := awaitRenewals(ctx, clients[0], renewals); err != nil {
		return 0, err
	}
	used := countAll(clients).Sub(before)
	return float64(used.Requests) / time.Since(start).Hours(), nil
}

// awaitRenewals waits until the holder has sent n more renewals.
func awaitRenewals(ctx context.Context, holder *Client, n int64) error {
	for target := holder.Counts().Swaps + n; holder.Counts().Swaps < target; {
		if err := sleep(ctx, time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

// countAll sums the store operations of the clients that count them.
func countAll(clients []*Client) Counts {
	var sum Counts
	for _, s := range clients {
		if s.Counts != nil {
			sum = sum.Add(s.Counts())
		}
	}
	return sum
}
