package bench

import (
	"context"
	"sync"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// twoWriteSamples is the number of samples that sampleTwoWrites takes after each round.
const twoWriteSamples = 20

// sampleTwoWrites measures the lower bound of a hand-off in which the next holder takes
// the lock itself: the releaser writes the record, and the next holder is notified and
// writes it again. All other clients watch the record, as waiters would.
func (t *contendedRun) sampleTwoWrites(ctx context.Context) error {
	if t.loop != handOffLoop || t.poll > 0 || t.clients[0].Store == nil {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	key := t.names[0] + "-bound"
	releaser := t.clients[0].Store
	record, err := releaser.Get(ctx, key)
	revision := record.Revision
	if err != nil {
		if revision, err = releaser.CompareAndSwap(ctx, key, "", recordValue()); err != nil {
			return err
		}
	}
	var others sync.WaitGroup
	defer others.Wait()
	defer cancel()
	for _, c := range t.clients[2:] {
		others.Go(func() { watch(ctx, c.Store, key) })
	}
	t.twoWrites = nil
	for range twoWriteSamples {
		if err := sleep(ctx, t.c.Hold); err != nil {
			return err
		}
		took, next, err := swapTwice(ctx, releaser, t.clients[1].Store, key, revision)
		if err != nil {
			return err
		}
		t.twoWrites, revision = append(t.twoWrites, took), next
	}
	return nil
}

// watch follows the changes of key until ctx is done.
func watch(ctx context.Context, store lock.Store, key string) {
	var seen lock.Revision
	for ctx.Err() == nil {
		record, err := store.(lock.Watcher).Wait(ctx, key, seen)
		if err == nil {
			seen = record.Revision
		}
	}
}

// swapTwice times a write by one client followed by a write by another that watches the
// key.
func swapTwice(ctx context.Context, first, second lock.Store, key string, old lock.Revision) (took time.Duration, last lock.Revision, err error) {
	notified := make(chan error, 1)
	go func() {
		record, err := second.(lock.Watcher).Wait(ctx, key, old)
		if err == nil {
			last, err = second.CompareAndSwap(ctx, key, record.Revision, recordValue())
		}
		notified <- err
	}()
	start := time.Now()
	if _, err = first.CompareAndSwap(ctx, key, old, recordValue()); err != nil {
		return 0, "", err
	}
	err = <-notified
	return time.Since(start), last, err
}
