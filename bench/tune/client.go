package tune

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
)

// predictClient is a simulated client. It is also the client's lock.Store, which counts
// operations and drops requests and responses.
type predictClient struct {
	w       *predictWorld
	index   int
	node    *sim.Node
	store   *sim.ClientStore
	holding bool // as far as the client knows
	// unanswered is the number of upcoming requests that get no response, regardless of
	// the profile. If late is set, they are all applied.
	unanswered int
	late       bool

	// Store operations by role.
	asHolder, asWaiter bench.Counts
	read, write        int64 // DynamoDB request units

	onSwap, onGrant, onFirstWrite, onLoss func() // optional hooks
}

var (
	_ lock.Store   = (*predictClient)(nil)
	_ lock.Watcher = (*predictClient)(nil)
	_ lock.Capable = (*predictClient)(nil)
)

// predictKey is the lock's name.
const predictKey = "orders"

// forever is longer than any world runs.
const forever = 100 * 365 * 24 * time.Hour

func newPredictClient(w *predictWorld, index int) *predictClient {
	n := w.Node(index)
	return &predictClient{w: w, index: index, node: n, store: n.Store()}
}

// start runs a loop that acquires the lock and holds it until it is lost. The loop
// restarts after a crash.
func (p *predictClient) start() {
	p.node.OnCrash(func() { p.holding = false })
	p.node.OnStart(func() {
		client, err := p.w.lock(p)
		if err != nil {
			p.w.fail(err)
			return
		}
		for {
			p.hold(client)
		}
	})
}

func (p *predictClient) hold(client *lock.Client) {
	ctx := context.Background()
	lease, err := client.Acquire(ctx, predictKey)
	if err != nil {
		if errors.Is(err, lock.ErrRefused) {
			p.w.fail(err)
		}
		_ = p.node.Runtime().Sleep(ctx, p.w.c.Settings.PollEvery) // ctx is never canceled
		return
	}
	p.holding = true
	callHook(p.onGrant)
	if p.onFirstWrite != nil {
		for range 2 { // one read, one write
			_ = p.node.RoundTrip(ctx, func() {}) // ctx is never canceled
		}
		p.onFirstWrite()
	}
	_ = p.node.Runtime().Sleep(lease.Context(), forever) // returns when the lease is lost
	p.holding = false
	callHook(p.onLoss)
}

func callHook(f func()) {
	if f != nil {
		f()
	}
}

// counts returns the counters of the client's current role.
func (p *predictClient) counts() *bench.Counts {
	if p.holding {
		return &p.asHolder
	}
	return &p.asWaiter
}

func (p *predictClient) resetCounts() {
	p.asHolder, p.asWaiter, p.read, p.write = bench.Counts{}, bench.Counts{}, 0, 0
}

// Capabilities implements lock.Capable.
func (p *predictClient) Capabilities() lock.Capabilities { return p.store.Capabilities() }

// Get implements lock.Store.
func (p *predictClient) Get(ctx context.Context, key string) (lock.Record, error) {
	p.counts().Requests++
	request, reply := p.drawLoss()
	if request {
		p.read++
		return lock.Record{}, p.awaitTimeout(ctx)
	}
	r, err := p.store.Get(ctx, key)
	p.read += readUnits(rowSize(key, len(r.Value)))
	if reply {
		return lock.Record{}, p.awaitTimeout(ctx)
	}
	return r, err
}

// CompareAndSwap implements lock.Store.
func (p *predictClient) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	c := p.counts()
	c.Requests++
	c.Swaps++
	p.write += writeUnits(rowSize(key, len(value)))
	callHook(p.onSwap)
	request, reply := p.drawLoss()
	if request {
		return "", p.awaitTimeout(ctx)
	}
	rev, err := p.store.CompareAndSwap(ctx, key, old, value)
	if errors.Is(err, lock.ErrConflict) {
		c.Conflicts++
	}
	if reply {
		return "", p.awaitTimeout(ctx)
	}
	return rev, err
}

// Delete implements lock.Store.
func (p *predictClient) Delete(ctx context.Context, key string, old lock.Revision) error {
	p.counts().Requests++
	p.write += writeUnits(rowSize(key, 0))
	return p.store.Delete(ctx, key, old)
}

// Wait implements lock.Watcher. Real stores push changes over an open connection, so it
// does not count as a request and is never dropped.
func (p *predictClient) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	p.counts().Waits++
	return p.store.Wait(ctx, key, after)
}

// drawLoss decides whether the next request or its response is lost.
func (p *predictClient) drawLoss() (request, reply bool) {
	if p.unanswered > 0 {
		p.unanswered--
		request = !p.late && p.w.Choose("bench/unanswered", 2) == 0
		return request, !request
	}
	ppm := uint64(p.w.c.Profile.LossPPM)
	if ppm == 0 {
		return false, false
	}
	loses := func() bool { return p.w.Choose("bench/loss", million) < ppm }
	request = loses()
	return request, !request && loses()
}

// awaitTimeout blocks until the request times out. The error is not a definite one, since
// the client cannot tell whether the request was applied.
func (p *predictClient) awaitTimeout(ctx context.Context) error {
	_ = p.node.Runtime().Sleep(ctx, forever) // the lock sets a deadline on every request
	return fmt.Errorf("no response: %v", context.Cause(ctx))
}
