package backendtest

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/lockproof/lockproof/lock"
)

func contextCases() []Case {
	return []Case{
		{
			Name:      "canceled-context",
			Guarantee: "A call with a canceled context returns promptly, with an error that does not misreport the state of the key.",
			run:       canceledContext,
		},
		{
			Name:      "cancel-during-write",
			Guarantee: "A write that is canceled in flight returns promptly; if its error is definite, it is never applied.",
			run:       cancelDuringWrite,
		},
		{
			Name:      "cancel-cause-is-not-wrapped",
			Guarantee: "A context cause that is itself a store error does not determine the class of the call's error.",
			run:       cancelCauseIsNotWrapped,
		},
	}
}

// errCanceled is the cause with which the cases cancel contexts.
var errCanceled = errors.New("canceled by the test case")

func canceledContext(ctx context.Context, e *env) error {
	key := e.key("k")
	revision, err := e.create(ctx, key, "one")
	if err != nil {
		return err
	}
	return e.checkCanceledCalls(ctx, key, revision, errCanceled)
}

// checkCanceledCalls calls each method with a context that is already canceled with
// cause. The key must hold "one" at revision.
func (e *env) checkCanceledCalls(ctx context.Context, key string, revision lock.Revision, cause error) error {
	canceled, cancel := context.WithCancelCause(ctx)
	cancel(cause)
	check := func(what string, call func() error) error {
		err := e.mustReturn(canceled, call)
		switch {
		case err == nil:
			return fmt.Errorf("%s with a canceled context succeeded", what)
		case errors.Is(err, lock.ErrConflict), errors.Is(err, lock.ErrNotFound):
			return fmt.Errorf("%s with a canceled context misreported the state of the key: %w", what, err)
		case !lock.Definite(err):
			return nil
		}
		if err := e.checkValue(ctx, key, revision, "one"); err != nil {
			return fmt.Errorf("%s with a canceled context was applied despite a definite error: %w", what, err)
		}
		return nil
	}
	if err := check("get", func() error { _, err := e.store.Get(canceled, key); return err }); err != nil {
		return err
	}
	if err := check("update", func() error {
		_, err := e.store.CompareAndSwap(canceled, key, revision, []byte("two"))
		return err
	}); err != nil {
		return err
	}
	return check("delete", func() error { return e.store.Delete(canceled, key, revision) })
}

func cancelDuringWrite(ctx context.Context, e *env) error {
	return e.raceCancel(ctx, func(int) error { return errCanceled })
}

// raceCancel races writes against the cancellation of their contexts with the given
// causes. A write that failed with a definite error must never become visible, even
// later.
func (e *env) raceCancel(ctx context.Context, cause func(round int) error) error {
	key := e.key("k")
	if _, err := e.create(ctx, key, "start"); err != nil {
		return err
	}
	rejected := make(map[string]error)
	var delay time.Duration // before the next write is canceled
	for round := range 4 * e.options.Rounds {
		record, err := e.store.Get(ctx, key)
		if err != nil {
			return fmt.Errorf("get: %w", err)
		}
		value := "round " + strconv.Itoa(round)
		err = e.writeAndCancel(ctx, delay, cause(round), key, record.Revision, value)
		if err != nil && lock.Definite(err) {
			rejected[value] = err
		}
		after, getErr := e.store.Get(ctx, key)
		if getErr != nil {
			return fmt.Errorf("get: %w", getErr)
		}
		if err == nil && string(after.Value) != value {
			return fmt.Errorf("round %d was acknowledged, then read as %s", round, show(after.Value))
		}
		if rejection := rejected[string(after.Value)]; rejection != nil {
			return fmt.Errorf("%s was written despite a definite error: %w", show(after.Value), rejection)
		}
		delay = nextDelay(delay, err == nil, string(after.Value) == value)
	}
	return nil
}

// writeAndCancel writes with a context that is canceled with cause after about
// delay.
func (e *env) writeAndCancel(ctx context.Context, delay time.Duration, cause error, key string, old lock.Revision, value string) error {
	short, cancel := context.WithCancelCause(ctx)
	if delay == 0 {
		go cancel(cause)
	} else {
		timer := time.AfterFunc(delay, func() { cancel(cause) })
		defer timer.Stop()
	}
	return e.mustReturn(short, func() error {
		_, err := e.store.CompareAndSwap(short, key, old, []byte(value))
		return err
	})
}

// nextDelay searches for the window in which a write is applied but not yet
// acknowledged, whatever the store's latency. It shortens the delay after an
// acknowledged write and lengthens it after one that was not applied. A delay of 0
// cancels immediately.
func nextDelay(delay time.Duration, acknowledged, written bool) time.Duration {
	const minDelay, maxDelay = time.Microsecond, time.Second
	switch {
	case acknowledged && delay <= minDelay:
		return 0
	case acknowledged:
		return delay * 3 / 4
	case written:
		return delay
	}
	return min(maxDelay, max(minDelay, delay*3/2))
}

// cancelCauseIsNotWrapped cancels contexts with causes that are store errors.
func cancelCauseIsNotWrapped(ctx context.Context, e *env) error {
	key := e.key("canceled")
	revision, err := e.create(ctx, key, "one")
	if err != nil {
		return err
	}
	causes := storeErrorCauses()
	for _, cause := range causes {
		if err := e.checkCanceledCalls(ctx, key, revision, cause); err != nil {
			return fmt.Errorf("cause %q: %w", cause, err)
		}
		if !e.caps.Watch {
			continue
		}
		short, cancel := context.WithCancelCause(ctx)
		blocked := e.wait(short, 0, key, revision)
		e.settle(ctx, key)
		cancel(cause)
		w, err := e.await(blocked)
		switch {
		case err != nil:
			return fmt.Errorf("Wait, cause %q: %w", cause, err)
		case w.err == nil, errors.Is(w.err, lock.ErrConflict), errors.Is(w.err, lock.ErrNotFound), errors.Is(w.err, lock.ErrRefused):
			return fmt.Errorf("Wait canceled with cause %q returned a misleading result: %v", cause, w.err)
		}
	}
	return e.raceCancel(ctx, func(round int) error { return causes[round%len(causes)] })
}

// storeErrorCauses returns one error of each class, as if from another request.
func storeErrorCauses() []error {
	var causes []error
	for _, class := range []error{
		lock.ErrConflict, lock.ErrNotFound, lock.ErrUnavailable, lock.ErrRefused,
		&lock.ConflictError{Current: lock.Record{Value: []byte("foreign"), Revision: "1"}, Known: true},
	} {
		causes = append(causes, fmt.Errorf("%w: another request: %w", errCanceled, class))
	}
	return causes
}
