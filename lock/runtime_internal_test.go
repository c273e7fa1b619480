package lock

import (
	"context"
	"errors"
	"testing"
	"time"
)

// sleepSlice bounds how late a sleep returns after a suspend, and canceling its
// context ends a sleep at any time.
func TestSystemSleepSpansSlices(t *testing.T) {
	var rt SystemRuntime
	began := rt.Now()
	if err := rt.Sleep(t.Context(), sleepSlice+sleepSlice/2); err != nil {
		t.Fatal(err)
	}
	if slept := rt.Now() - began; slept < sleepSlice+sleepSlice/2 {
		t.Errorf("slept %s", slept)
	}
	why := errors.New("why")
	ctx, cancel := context.WithCancelCause(t.Context())
	time.AfterFunc(20*time.Millisecond, func() { cancel(why) })
	if err := rt.Sleep(ctx, time.Hour); !errors.Is(err, why) {
		t.Errorf("a sleep whose context ended: %v", err)
	}
}
