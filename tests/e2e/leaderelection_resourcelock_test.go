//go:build sdk

package e2e_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/lock/election"
)

// These tests of election.ResourceLock are here because its own module does not require client-go.

// bubbleRuntime uses the clock of a synctest bubble.
type bubbleRuntime struct{ lock.SystemRuntime }

func (bubbleRuntime) Now() time.Duration { return time.Duration(time.Now().UnixNano()) }

func (bubbleRuntime) Sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 { // timers that are due at once crash the race detector (go.dev/issue/78156)
		return context.Cause(ctx)
	}
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return context.Cause(ctx)
}

// controller runs client-go's leader election with its default settings. delay stalls its
// next write.
type controller struct {
	lock.Store
	delay atomic.Int64
	token atomic.Uint64 // while it leads
	stop  context.CancelFunc
}

func (c *controller) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	time.Sleep(time.Duration(c.delay.Swap(0)))
	return c.Store.CompareAndSwap(ctx, key, old, value)
}

func startController(t *testing.T, store lock.Store, owner string, ttl time.Duration) *controller {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	c := &controller{Store: store, stop: stop}
	e, err := election.New(c, "k", election.Config{Lock: lock.Config{Runtime: bubbleRuntime{}, Owner: owner, TTL: ttl}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = e.Close(context.Background()) })
	resource := election.NewResourceLock[resourcelock.LeaderElectionRecord](e)
	go leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
		Lock: resource, LeaseDuration: 15 * time.Second, RenewDeadline: 10 * time.Second, RetryPeriod: 2 * time.Second, ReleaseOnCancel: true,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(context.Context) { c.token.Store(resource.Token()) },
			OnStoppedLeading: func() { c.token.Store(0) },
		},
	})
	synctest.Wait()
	return c
}

func TestResourceLockWithClientGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.New()
		var all []*controller
		start := func(owner string) { all = append(all, startController(t, store, owner, 15*time.Second)) }
		after := func(d time.Duration, what string, tokens ...uint64) {
			time.Sleep(d)
			for i, want := range tokens {
				if got := all[i].token.Load(); got != want {
					t.Errorf("%s: controller %d has token %d, want %d", what, i, got, want)
				}
			}
		}
		start("a")
		start("b")
		after(time.Minute, "the first leads", 1, 0)
		all[0].delay.Store(int64(time.Minute))
		after(25*time.Second, "it pauses, and is replaced after one lease", 1, 2)
		start("c")
		after(time.Minute, "it resumes, stops, and leaves its successor's lock alone", 0, 2, 0)
		all[1].stop()
		after(5*time.Second, "a canceled leader releases the lock", 0, 0, 3)
	})
}

func TestResourceLockRejectsShortTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if token := startController(t, memory.New(), "a", 5*time.Second).token.Load(); token != 0 {
			t.Errorf("it leads with token %d", token)
		}
	})
}
