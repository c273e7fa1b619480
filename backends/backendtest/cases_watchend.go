package backendtest

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/lockproof/lockproof/lock"
)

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
		if after = e.goroutinesBelow(before + manyWaits/2); after < before+manyWaits/2 {
			return nil
		}
	}
	return fmt.Errorf("%d goroutines before, %d after %d waits were canceled, twice in a row", before, after, manyWaits)
}

// goroutinesBelow waits up to Options.Timeout for the number of goroutines to fall
// below n, and returns the number.
func (e *env) goroutinesBelow(n int) int {
	deadline := time.NewTimer(e.options.Timeout)
	defer deadline.Stop()
	again := time.NewTicker(5 * time.Millisecond)
	defer again.Stop()
	for runtime.NumGoroutine() >= n {
		select {
		case <-again.C:
		case <-deadline.C:
			return runtime.NumGoroutine()
		}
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
