package backendtest

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/lockproof/lockproof/lock"
)

var contextCases = []Case{
	{
		Name:      "canceled-context",
		Guarantee: canceledCallsFail,
		run:       func(e *env) { e.checkCanceledCalls(e.create(e.key("k"), "one"), errCanceled) },
	},
	{
		Name:      "cancel-during-write",
		Guarantee: definiteIsProven,
		run:       func(e *env) { e.raceCancel(errCanceled) },
	},
	{
		Name:      "cancel-cause-is-not-wrapped",
		Guarantee: causeProvesNothing,
		run:       cancelCauseIsNotWrapped,
	},
}

// errCanceled is the cause with which the cases cancel contexts.
var errCanceled = errors.New("canceled by the test case")

// checkCanceledCalls calls each method with a context that is already canceled with
// cause. v must be the current version of its key.
func (e *env) checkCanceledCalls(v version, cause error) {
	canceled, cancel := e.cancelable()
	cancel(cause)
	check := func(what string, call func() error) {
		e := e.at("%s with a canceled context", what)
		switch err := e.mustReturn(canceled.ctx, call); {
		case err == nil:
			e.fatalf("it succeeded")
		case errors.Is(err, lock.ErrConflict), errors.Is(err, lock.ErrNotFound):
			e.fatalf("it misreported the state of the key: %w", err)
		case lock.Definite(err):
			e.at("after a definite error").checkStored(v)
		}
	}
	check("get", func() error { _, err := e.store.Get(canceled.ctx, v.key); return err })
	check("update", func() error { return canceled.tryWrite(0, v.key, v.revision) })
	check("delete", func() error { return e.store.Delete(canceled.ctx, v.key, v.revision) })
}

// raceCancel races writes against the cancellation of their contexts with the given
// causes. A write that failed with a definite error must never become visible, even
// later.
func (e *env) raceCancel(causes ...error) {
	key := e.create(e.key("k"), "start").key
	rejected := make(map[string]error)
	var delay time.Duration // before the next write is canceled
	for round, e := range e.rounds(4 * e.Rounds) {
		value := "round " + strconv.Itoa(round)
		err := e.writeAndCancel(delay, causes[round%len(causes)], key, e.get(0, key).Revision, value)
		if err != nil && lock.Definite(err) {
			rejected[value] = err
		}
		after := string(e.get(0, key).Value)
		if err == nil && after != value {
			e.fatalf("the write was acknowledged, then read as %q", after)
		}
		if rejection := rejected[after]; rejection != nil {
			e.fatalf("%q was written despite a definite error: %w", after, rejection)
		}
		delay = nextDelay(delay, err == nil, after == value)
	}
}

// writeAndCancel writes with a context that is canceled with cause after about
// delay.
func (e *env) writeAndCancel(delay time.Duration, cause error, key string, old lock.Revision, value string) error {
	short, cancel := context.WithCancelCause(e.ctx)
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
func cancelCauseIsNotWrapped(e *env) {
	v := e.create(e.key("canceled"), "one")
	for _, cause := range storeErrorCauses() {
		e := e.at("cause %q", cause)
		e.checkCanceledCalls(v, cause)
		if !lock.CapabilitiesOf(e.store).Watch {
			continue
		}
		short, cancel := e.cancelable()
		blocked := short.wait(0, v)
		e.settle(v.key)
		cancel(cause)
		switch err := e.await(blocked).err; {
		case err == nil, errors.Is(err, lock.ErrConflict), errors.Is(err, lock.ErrNotFound), errors.Is(err, lock.ErrRefused):
			e.fatalf("a canceled Wait returned a misleading result: %v", err)
		}
	}
	e.raceCancel(storeErrorCauses()...)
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
