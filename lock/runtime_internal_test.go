package lock

import (
	"context"
	"errors"
	"testing"
	"time"
)

// A check for a suspend does not end a sleep, and canceling its context does at any time.
func TestSystemSleepSpansChecks(t *testing.T) {
	var rt SystemRuntime
	began := rt.Now()
	if err := rt.Sleep(t.Context(), checkEvery+checkEvery/2); err != nil {
		t.Fatal(err)
	}
	if slept := rt.Now() - began; slept < checkEvery+checkEvery/2 {
		t.Errorf("slept %s", slept)
	}
	why := errors.New("why")
	ctx, cancel := context.WithCancelCause(t.Context())
	time.AfterFunc(20*time.Millisecond, func() { cancel(why) })
	if err := rt.Sleep(ctx, time.Hour); !errors.Is(err, why) {
		t.Errorf("a sleep whose context ended: %v", err)
	}
}

// Otherwise a wall clock that jumps that far would move the clock of leases.
func TestDistantDateIsNotOfBubble(t *testing.T) {
	const century = 100 * 365 * 24 * time.Hour
	for _, now := range []time.Time{time.Now(), time.Now().Add(2 * century), time.Now().Add(-2 * century)} {
		if isOfBubble(now) {
			t.Errorf("%s is taken for the time of a bubble", now)
		}
	}
}
