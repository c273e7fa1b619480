package bench

import (
	"context"
	"sync"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// boundSamples are taken after each round.
const boundSamples = 20

// takeBound measures what a hand-off costs in which the next holder takes the lock itself, however good
// the lock is: the releaser writes the record, the next is told, and writes it. All the other
// clients watch the record meanwhile, as those do who wait.
func (t *contest) takeBound(ctx context.Context) error {
	if t.loop != turnsLoop || t.poll > 0 || t.clients[0].Store == nil {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	key := t.names[0] + "-bound"
	releaser := t.clients[0].Store
	record, err := releaser.Get(ctx, key)
	revision := record.Revision
	if err != nil {
		if revision, err = releaser.CompareAndSwap(ctx, key, "", floorValue()); err != nil {
			return err
		}
	}
	var others sync.WaitGroup
	defer others.Wait()
	defer cancel()
	for _, c := range t.clients[2:] {
		others.Go(func() { watch(ctx, c.Store, key) })
	}
	t.bounds = nil
	for range boundSamples {
		if err := pause(ctx, t.c.Hold); err != nil { // as long as a lock is held
			return err
		}
		took, next, err := swapTwice(ctx, releaser, t.clients[1].Store, key, revision)
		if err != nil {
			return err
		}
		t.bounds, revision = append(t.bounds, took), next
	}
	return nil
}

// watch looks at every change of a record until ctx ends.
func watch(ctx context.Context, store lock.Store, key string) {
	var seen lock.Revision
	for ctx.Err() == nil {
		record, err := store.(lock.Watcher).Wait(ctx, key, seen)
		if err == nil {
			seen = record.Revision
		}
	}
}

// swapTwice has one client replace a record, and another replace it again as soon as it is told.
func swapTwice(ctx context.Context, one, another lock.Store, key string, old lock.Revision) (took time.Duration, last lock.Revision, err error) {
	told := make(chan error, 1)
	go func() {
		record, err := another.(lock.Watcher).Wait(ctx, key, old)
		if err == nil {
			last, err = another.CompareAndSwap(ctx, key, record.Revision, floorValue())
		}
		told <- err
	}()
	began := time.Now()
	if _, err = one.CompareAndSwap(ctx, key, old, floorValue()); err != nil {
		return 0, "", err
	}
	err = <-told
	return time.Since(began), last, err
}
