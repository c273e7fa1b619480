package backendtest

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"sync/atomic"

	"github.com/lockproof/lockproof/lock"
)

func contentionCases() []Case {
	return []Case{
		{
			Name:      "one-creator-wins",
			Guarantee: "Exactly one of several concurrent creates of a key succeeds; the others fail with ErrConflict.",
			run:       oneCreatorWins,
		},
		{
			Name:      "one-winner-per-revision",
			Guarantee: "Exactly one of several concurrent updates and deletes of the same revision succeeds.",
			run:       oneWinnerPerRevision,
		},
		{
			Name:      "no-lost-update",
			Guarantee: "Concurrent read-modify-write increments are never lost.",
			run:       noLostUpdate,
		},
		{
			Name:      "reads-see-acknowledged-writes",
			Guarantee: "A Get that begins after a write was acknowledged returns that write or a later one, through any handle.",
			run:       readsSeeWrites,
		},
		{
			Name:      "no-stale-reads",
			Guarantee: "During concurrent writes, Get never returns a version older than one acknowledged before it began.",
			run:       noStaleReads,
		},
	}
}

func oneCreatorWins(ctx context.Context, e *env) error {
	for round := range e.options.Rounds {
		key := e.key("k" + strconv.Itoa(round))
		revisions := make([]lock.Revision, e.options.Parallel)
		err := e.clients(func(i int) error {
			var err error
			revisions[i], err = e.handle(i).CompareAndSwap(ctx, key, "", []byte(strconv.Itoa(i)))
			if err != nil && !errors.Is(err, lock.ErrConflict) {
				return fmt.Errorf("create by client %d: %w", i, err)
			}
			return nil
		})
		if err != nil {
			return err
		}
		if err := e.checkOneWinner(ctx, key, revisions); err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
	}
	return nil
}

// checkOneWinner checks that exactly one client got a revision, and that the store
// holds that revision with the client's index as the value.
func (e *env) checkOneWinner(ctx context.Context, key string, revisions []lock.Revision) error {
	winner := -1
	for i, revision := range revisions {
		if revision == "" {
			continue
		}
		if winner >= 0 {
			return fmt.Errorf("clients %d and %d both succeeded, with revisions %q and %q", winner, i, revisions[winner], revision)
		}
		winner = i
	}
	if winner < 0 {
		return errors.New("no client succeeded")
	}
	return e.checkValue(ctx, key, revisions[winner], strconv.Itoa(winner))
}

func oneWinnerPerRevision(ctx context.Context, e *env) error {
	for round := range e.options.Rounds {
		key := e.key("k" + strconv.Itoa(round))
		revision, err := e.create(ctx, key, "old")
		if err != nil {
			return err
		}
		var deleted, updated atomic.Int64
		err = e.clients(func(i int) error {
			var err error
			succeeded := &updated
			if i%3 == 2 {
				succeeded = &deleted
				err = e.handle(i).Delete(ctx, key, revision)
			} else {
				_, err = e.handle(i).CompareAndSwap(ctx, key, revision, []byte("new"))
			}
			switch {
			case err == nil:
				succeeded.Add(1)
			case errors.Is(err, lock.ErrConflict):
			case succeeded == &deleted && errors.Is(err, lock.ErrNotFound):
			default:
				return fmt.Errorf("client %d: %w", i, err)
			}
			return nil
		})
		if err != nil {
			return err
		}
		if deleted.Load()+updated.Load() != 1 {
			return fmt.Errorf("round %d: %d updates and %d deletes of one revision succeeded, want one in total",
				round, updated.Load(), deleted.Load())
		}
		_, err = e.store.Get(ctx, key)
		if gone := errors.Is(err, lock.ErrNotFound); gone != (deleted.Load() == 1) {
			return fmt.Errorf("round %d: %d delete succeeded, but afterwards get returned %v", round, deleted.Load(), err)
		}
	}
	return nil
}

func noLostUpdate(ctx context.Context, e *env) error {
	key := e.key("counter")
	if _, err := e.create(ctx, key, "0"); err != nil {
		return err
	}
	err := e.clients(func(i int) error {
		for range e.options.Rounds {
			if err := increment(ctx, e.handle(i), key); err != nil {
				return fmt.Errorf("client %d: %w", i, err)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	record, err := e.store.Get(ctx, key)
	if err != nil {
		return fmt.Errorf("get: %w", err)
	}
	want := e.options.Parallel * e.options.Rounds
	if got := string(record.Value); got != strconv.Itoa(want) {
		return fmt.Errorf("%d increments were acknowledged, the counter is %s", want, got)
	}
	return nil
}

// increment adds one to the counter, retrying on conflicts.
func increment(ctx context.Context, store lock.Store, key string) error {
	for {
		record, err := store.Get(ctx, key)
		if err != nil {
			return fmt.Errorf("get: %w", err)
		}
		n, err := strconv.Atoi(string(record.Value))
		if err != nil {
			return fmt.Errorf("the counter reads %s", show(record.Value))
		}
		runtime.Gosched() // invite a conflict
		_, err = store.CompareAndSwap(ctx, key, record.Revision, []byte(strconv.Itoa(n+1)))
		if err == nil {
			return nil
		}
		if !errors.Is(err, lock.ErrConflict) {
			return fmt.Errorf("update: %w", err)
		}
	}
}

func readsSeeWrites(ctx context.Context, e *env) error {
	key := e.key("k")
	revision, err := e.create(ctx, key, "0")
	if err != nil {
		return err
	}
	for round := range 4 * e.options.Rounds {
		value := strconv.Itoa(round)
		revision, err = e.handle(round).CompareAndSwap(ctx, key, revision, []byte(value))
		if err != nil {
			return fmt.Errorf("round %d: update: %w", round, err)
		}
		if err := e.checkValue(ctx, key, revision, value); err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
	}
	return nil
}

// noStaleReads has one client write increasing numbers while the others read. A
// reader loads acknowledged before each Get, so the value must be at least that.
// After each write, the writer waits for Parallel reads to finish. There are fewer
// readers than that, each with at most one read in flight, so at least one of those
// reads began after the write.
func noStaleReads(ctx context.Context, e *env) error {
	key := e.key("k")
	revision, err := e.create(ctx, key, "0")
	if err != nil {
		return err
	}
	var acknowledged, reads atomic.Int64
	var finished atomic.Bool
	write := func() error {
		for n := range int64(e.options.Rounds) {
			if revision, err = e.update(ctx, key, revision, strconv.FormatInt(n+1, 10)); err != nil {
				return err
			}
			acknowledged.Store(n + 1)
			for goal := reads.Load() + int64(e.options.Parallel); reads.Load() < goal && !finished.Load(); {
				runtime.Gosched()
			}
		}
		return nil
	}
	read := func(store lock.Store) error {
		for !finished.Load() {
			atLeast := acknowledged.Load()
			record, err := store.Get(ctx, key)
			if err != nil {
				return fmt.Errorf("get: %w", err)
			}
			if n, err := strconv.ParseInt(string(record.Value), 10, 64); err != nil || n < atLeast {
				return fmt.Errorf("write %d was acknowledged before the read began, which returned %s", atLeast, show(record.Value))
			}
			reads.Add(1)
		}
		return nil
	}
	return e.clients(func(i int) error {
		defer finished.Store(true) // the first client to return stops the others
		if i == 0 {
			return write()
		}
		return read(e.handle(i))
	})
}
