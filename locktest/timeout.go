package locktest

// This file ends a test before go test's own timeout does. That timeout is a panic, which loses the log of
// every test that is still running, and leaves its servers behind.

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"
)

// errTimeout is in the cause with which a context ends when go test's timeout is near.
var errTimeout = errors.New("cut short")

// testFlag returns the value of a flag of package testing.
func testFlag[T any](name string) T {
	return flag.Lookup("test." + name).Value.(flag.Getter).Get().(T)
}

// reserve returns how much of a timeout is left for stopping the clients and writing the reports.
func reserve(timeout time.Duration) time.Duration { return min(5*time.Second+timeout/40, timeout/2) }

// beforeTimeout returns a context that ends with t, or shortly before go test's timeout. All tests of a binary
// share that moment, so those that follow a test that was cut short fail at once. The context has no deadline,
// because the simulator rejects one in real time.
func (c *config) beforeTimeout(t *testing.T) context.Context {
	deadline, ok := t.Deadline()
	if !ok {
		return t.Context()
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	left := time.Until(deadline) - reserve(testFlag[time.Duration]("timeout"))
	cause := fmt.Errorf("%w; %s", errTimeout, c.adviseTimeout())
	if left <= 0 {
		cancel(cause)
	}
	timer := time.AfterFunc(left, func() { cancel(cause) })
	t.Cleanup(func() { timer.Stop() })
	return ctx
}

func timedOut(ctx context.Context) bool { return errors.Is(context.Cause(ctx), errTimeout) }

// timed calls test with a context from beforeTimeout. If the timeout ends that context, t fails, whatever test
// has found until then.
func (c *config) timed(t *testing.T, test func(ctx context.Context)) {
	t.Helper()
	ctx := c.beforeTimeout(t)
	if timedOut(ctx) {
		t.Fatal("not run; " + c.adviseTimeout())
	}
	test(ctx)
	if timedOut(ctx) {
		t.Error(context.Cause(ctx))
	}
}

// must ends the test if err is not nil. After the timeout it reports that instead, because the error says
// nothing about the lock.
func must(ctx context.Context, t *testing.T, err error) {
	t.Helper()
	switch {
	case err == nil:
	case timedOut(ctx):
		t.Fatal(context.Cause(ctx))
	default:
		t.Fatal(err)
	}
}

// adviseTimeout says which timeout to use. Only the length of the random runs is known in advance, and nothing
// about the other tests of the binary, so the advice is generous.
func (c *config) adviseTimeout() string {
	const least, step = 30 * time.Minute, 10 * time.Minute
	timeout := testFlag[time.Duration]("timeout")
	enough := max(least, 3*timeout+c.planned+step-1).Truncate(step)
	return fmt.Sprintf("use -timeout %s instead of %s", flagValue(enough), flagValue(timeout))
}

// flagValue returns d as a user would type it, such as 10m.
func flagValue(d time.Duration) string {
	if d%time.Minute == 0 {
		return strings.TrimSuffix(d.String(), "0s")
	}
	return d.String()
}
