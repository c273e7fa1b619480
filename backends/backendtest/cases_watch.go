package backendtest

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"time"

	"github.com/lockproof/lockproof/lock"
)

func needsWatch(s lock.Store) string { return skipUnless(lock.CapabilitiesOf(s).Watch, "Watch") }

func watchCases() []Case {
	cases := []Case{
		{
			Name:      "wait-returns-immediately",
			Guarantee: "Wait returns immediately if the revision already differs, with the current record or ErrNotFound.",
			run:       waitImmediately,
		},
		{
			Name:      "wait-sees-change",
			Guarantee: "Wait returns when the key is written, with the version written.",
			run:       waitSeesChange,
		},
		{
			Name:      "wait-sees-creation",
			Guarantee: "Wait with an empty revision returns when the key is created or recreated.",
			run:       waitSeesCreation,
		},
		{
			Name:      "wait-sees-deletion",
			Guarantee: "Wait returns ErrNotFound when the key is deleted.",
			run:       waitSeesDeletion,
		},
		{
			Name:      "wait-wakes-all",
			Guarantee: "A change wakes every waiter on the key, through every handle.",
			run:       waitWakesAll,
		},
		{
			Name:      "wait-ignores-other-keys",
			Guarantee: "A change of one key does not end a Wait on another.",
			run:       waitIgnoresOtherKeys,
		},
		{
			Name:      "wait-misses-nothing",
			Guarantee: "A client that waits again from the last revision it received always reaches the latest version.",
			run:       waitMissesNothing,
		},
	}
	return allNeedWatch(cases)
}

func allNeedWatch(cases []Case) []Case {
	for i := range cases {
		cases[i].needs = needsWatch
	}
	return cases
}

// waitResult is the result of a Wait.
type waitResult struct {
	record lock.Record
	err    error
}

// wait starts a Wait on handle i, or on the first handle if handle i is not a
// Watcher.
func (e *env) wait(ctx context.Context, i int, key string, after lock.Revision) <-chan waitResult {
	watcher, ok := e.handle(i).(lock.Watcher)
	if !ok {
		watcher = e.store.(lock.Watcher)
	}
	done := make(chan waitResult, 1)
	go func() {
		record, err := watcher.Wait(ctx, key, after)
		done <- waitResult{record, err}
	}()
	return done
}

// settle makes it likely that earlier waits have blocked, without a fixed sleep: it
// makes a few requests and yields in between. It only makes the cases more
// sensitive; their correctness does not depend on it.
func (e *env) settle(ctx context.Context, key string) {
	for i := range 6 {
		_, _ = e.handle(i).Get(ctx, key)
		for range 50 {
			runtime.Gosched()
		}
	}
}

// await waits up to Options.Timeout for a Wait to return.
func (e *env) await(done <-chan waitResult) (waitResult, error) {
	select {
	case w := <-done:
		return w, nil
	case <-time.After(e.options.Timeout):
		return waitResult{}, fmt.Errorf("Wait did not return within %v", e.options.Timeout)
	}
}

// awaitVersion checks that a Wait returns the given version in time.
func (e *env) awaitVersion(done <-chan waitResult, revision lock.Revision, value string) error {
	w, err := e.await(done)
	if err != nil {
		return err
	}
	if w.err != nil || w.record.Revision != revision || string(w.record.Value) != value {
		return fmt.Errorf("Wait returned %s at %q, error %v; want %q at %q", show(w.record.Value), w.record.Revision, w.err, value, revision)
	}
	return nil
}

// awaitNotFound checks that a Wait returns ErrNotFound in time.
func (e *env) awaitNotFound(done <-chan waitResult) error {
	w, err := e.await(done)
	if err != nil {
		return err
	}
	if !errors.Is(w.err, lock.ErrNotFound) {
		return fmt.Errorf("Wait returned %s at %q, error %v; want ErrNotFound", show(w.record.Value), w.record.Revision, w.err)
	}
	return nil
}

func waitImmediately(ctx context.Context, e *env) error {
	key := e.key("k")
	first, err := e.create(ctx, key, "one")
	if err != nil {
		return err
	}
	if err := e.awaitVersion(e.wait(ctx, 1, key, ""), first, "one"); err != nil {
		return fmt.Errorf("the key exists, waiting with an empty revision: %w", err)
	}
	second, err := e.update(ctx, key, first, "two")
	if err != nil {
		return err
	}
	if err := e.awaitVersion(e.wait(ctx, 1, key, first), second, "two"); err != nil {
		return fmt.Errorf("the key was updated: %w", err)
	}
	if err := e.store.Delete(ctx, key, second); err != nil {
		return fmt.Errorf("delete: %w", err)
	}
	if err := e.awaitNotFound(e.wait(ctx, 1, key, second)); err != nil {
		return fmt.Errorf("the key was deleted: %w", err)
	}
	if err := e.awaitNotFound(e.wait(ctx, 0, e.key("never"), second)); err != nil {
		return fmt.Errorf("the key never existed: %w", err)
	}
	return nil
}

func waitSeesChange(ctx context.Context, e *env) error {
	key := e.key("k")
	revision, err := e.create(ctx, key, "start")
	if err != nil {
		return err
	}
	for round := range e.options.Rounds {
		done := e.wait(ctx, round, key, revision)
		if round%4 != 0 {
			e.settle(ctx, key)
		}
		value := strconv.Itoa(round)
		if revision, err = e.update(ctx, key, revision, value); err != nil {
			return err
		}
		if err := e.awaitVersion(done, revision, value); err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
	}
	return nil
}

func waitSeesCreation(ctx context.Context, e *env) error {
	key := e.key("k")
	for round := range e.options.Rounds {
		done := e.wait(ctx, round, key, "")
		if round%4 != 0 {
			e.settle(ctx, key)
		}
		value := strconv.Itoa(round)
		revision, err := e.create(ctx, key, value)
		if err != nil {
			return err
		}
		if err := e.awaitVersion(done, revision, value); err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
		if err := e.store.Delete(ctx, key, revision); err != nil {
			return fmt.Errorf("delete: %w", err)
		}
	}
	return nil
}

func waitSeesDeletion(ctx context.Context, e *env) error {
	key := e.key("k")
	for round := range e.options.Rounds {
		revision, err := e.create(ctx, key, "one")
		if err != nil {
			return err
		}
		done := e.wait(ctx, round, key, revision)
		if round%4 != 0 {
			e.settle(ctx, key)
		}
		if err := e.store.Delete(ctx, key, revision); err != nil {
			return fmt.Errorf("delete: %w", err)
		}
		if err := e.awaitNotFound(done); err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
	}
	return nil
}

func waitWakesAll(ctx context.Context, e *env) error {
	key := e.key("k")
	revision, err := e.create(ctx, key, "one")
	if err != nil {
		return err
	}
	waits := make([]<-chan waitResult, 4*e.options.Parallel)
	for i := range waits {
		waits[i] = e.wait(ctx, i, key, revision)
	}
	e.settle(ctx, key)
	if revision, err = e.update(ctx, key, revision, "two"); err != nil {
		return err
	}
	for i, done := range waits {
		if err := e.awaitVersion(done, revision, "two"); err != nil {
			return fmt.Errorf("waiter %d of %d: %w", i+1, len(waits), err)
		}
	}
	return nil
}

func waitIgnoresOtherKeys(ctx context.Context, e *env) error {
	key, longer := e.key("k"), e.key("k/longer")
	revision, err := e.create(ctx, key, "one")
	if err != nil {
		return err
	}
	waits := []<-chan waitResult{e.wait(ctx, 0, key, revision), e.wait(ctx, 1, key, revision)}
	e.settle(ctx, key)
	for range e.options.Rounds {
		if _, err := e.createAndDelete(ctx, longer, "x"); err != nil {
			return err
		}
	}
	e.settle(ctx, key)
	for _, done := range waits {
		select {
		case w := <-done:
			return fmt.Errorf("Wait returned before its key was written, with %s at %q, error %v", show(w.record.Value), w.record.Revision, w.err)
		default:
		}
	}
	if revision, err = e.update(ctx, key, revision, "two"); err != nil {
		return err
	}
	for _, done := range waits {
		if err := e.awaitVersion(done, revision, "two"); err != nil {
			return err
		}
	}
	return nil
}

// waitMissesNothing has one client write in bursts while the others follow with
// Wait. They may skip versions but must reach the last one, and Wait must never
// return the revision passed to it.
func waitMissesNothing(ctx context.Context, e *env) error {
	key := e.key("k")
	first, err := e.create(ctx, key, "0")
	if err != nil {
		return err
	}
	last := strconv.Itoa(4 * e.options.Rounds)
	return e.clients(func(i int) error {
		if i == 0 {
			revision, err := first, error(nil)
			for n := 1; n <= 4*e.options.Rounds; n++ {
				if revision, err = e.update(ctx, key, revision, strconv.Itoa(n)); err != nil {
					return err
				}
				if n%5 == 0 {
					e.settle(ctx, key)
				}
			}
			return nil
		}
		for after, seen := first, "0"; seen != last; {
			w, err := e.await(e.wait(ctx, i, key, after))
			if err == nil {
				err = w.err
			}
			if err != nil {
				return fmt.Errorf("client %d has seen version %s of %s: %w", i, seen, last, err)
			}
			if w.record.Revision == after {
				return fmt.Errorf("Wait returned the unchanged revision %q", after)
			}
			after, seen = w.record.Revision, string(w.record.Value)
		}
		return nil
	})
}

// manyWaits is how many waits are canceled to detect a goroutine leak. It is well
// above the number of goroutines that a client library may start or stop for other
// reasons.
const manyWaits = 64

func waitCancelCases() []Case {
	return allNeedWatch([]Case{
		{
			Name:      "wait-cancel",
			Guarantee: "A blocked Wait returns promptly when its context is canceled, with the context's cause.",
			run:       waitCancel,
		},
		{
			Name:      "wait-canceled-context",
			Guarantee: "A Wait whose context is already canceled returns promptly, with the context's cause.",
			run:       waitCanceledContext,
		},
		{
			Name:      "wait-cancel-spares-others",
			Guarantee: "Canceling a Wait does not affect other waiters on its key.",
			run:       waitCancelSparesOthers,
		},
		{
			Name:      "wait-no-goroutine-leak",
			Guarantee: "Canceled waits do not leak goroutines.",
			run:       waitNoGoroutineLeak,
		},
	})
}

// awaitCanceled checks that a Wait returns the cause errCanceled in time.
func (e *env) awaitCanceled(done <-chan waitResult) error {
	w, err := e.await(done)
	if err != nil {
		return fmt.Errorf("after its context was canceled: %w", err)
	}
	if !errors.Is(w.err, errCanceled) {
		return fmt.Errorf("want the context's cause %q, got error %v", errCanceled, w.err)
	}
	return nil
}

func waitCancel(ctx context.Context, e *env) error {
	key := e.key("k")
	revision, err := e.create(ctx, key, "one")
	if err != nil {
		return err
	}
	for round := range e.options.Rounds {
		short, cancel := context.WithCancelCause(ctx)
		onKey, onNothing := e.wait(short, round, key, revision), e.wait(short, round, e.key("nothing"), "")
		if round%4 != 0 {
			e.settle(ctx, key)
		}
		cancel(errCanceled)
		if err := e.awaitCanceled(onKey); err != nil {
			return fmt.Errorf("waiting for a change: %w", err)
		}
		if err := e.awaitCanceled(onNothing); err != nil {
			return fmt.Errorf("waiting for a creation: %w", err)
		}
	}
	return nil
}

func waitCanceledContext(ctx context.Context, e *env) error {
	key := e.key("k")
	revision, err := e.create(ctx, key, "one")
	if err != nil {
		return err
	}
	canceled, cancel := context.WithCancelCause(ctx)
	cancel(errCanceled)
	return e.awaitCanceled(e.wait(canceled, 0, key, revision))
}

func waitCancelSparesOthers(ctx context.Context, e *env) error {
	key := e.key("k")
	revision, err := e.create(ctx, key, "one")
	if err != nil {
		return err
	}
	for i := range 4 {
		short, cancel := context.WithCancelCause(ctx)
		stays, leaves := e.wait(ctx, i, key, revision), e.wait(short, i, key, revision)
		e.settle(ctx, key)
		cancel(errCanceled)
		if err := e.awaitCanceled(leaves); err != nil {
			return err
		}
		if revision, err = e.update(ctx, key, revision, "two"); err != nil {
			return err
		}
		if err := e.awaitVersion(stays, revision, "two"); err != nil {
			return fmt.Errorf("after another waiter left: %w", err)
		}
	}
	return nil
}

// waitNoGoroutineLeak counts the goroutines of the process. A store may share a few
// among all waits, so the first waits are not counted. A client library may also
// pool connections, more of them on a busy host, but only up to a limit. It is
// therefore a leak only if the count grows with the waits twice in a row.
func waitNoGoroutineLeak(ctx context.Context, e *env) error {
	key := e.key("k")
	revision, err := e.create(ctx, key, "one")
	if err != nil {
		return err
	}
	if err := e.cancelWaits(ctx, key, revision, 2); err != nil {
		return err
	}
	var before, after int
	for range 2 {
		before = runtime.NumGoroutine()
		if err := e.cancelWaits(ctx, key, revision, manyWaits); err != nil {
			return err
		}
		after = e.goroutinesBelow(before + manyWaits/2)
		if after < before+manyWaits/2 {
			return nil
		}
	}
	return fmt.Errorf("%d goroutines before, %d after %d waits were canceled, twice in a row", before, after, manyWaits)
}

// goroutinesBelow waits up to Options.Timeout for the number of goroutines to fall
// below n, and returns the number.
func (e *env) goroutinesBelow(n int) int {
	deadline := time.Now().Add(e.options.Timeout)
	for runtime.NumGoroutine() >= n && time.Now().Before(deadline) {
		time.Sleep(5 * time.Millisecond)
	}
	return runtime.NumGoroutine()
}

func (e *env) cancelWaits(ctx context.Context, key string, revision lock.Revision, count int) error {
	short, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	waits := make([]<-chan waitResult, count)
	for i := range waits {
		waits[i] = e.wait(short, i, key, revision)
	}
	e.settle(ctx, key)
	cancel(errCanceled)
	for _, done := range waits {
		if err := e.awaitCanceled(done); err != nil {
			return err
		}
	}
	return nil
}
