package outcome_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

var errLibrary = errors.New("library error")

func TestClassify(t *testing.T) {
	for _, c := range []struct {
		name  string
		sent  bool
		class error
		want  error // nil: indefinite
	}{
		{"nothing was sent", false, nil, lock.ErrUnavailable},
		{"the credential provider refused", false, lock.ErrRefused, lock.ErrUnavailable},
		{"the response proves a refusal", true, lock.ErrRefused, lock.ErrRefused},
		{"the response proves a conflict", true, &lock.ConflictError{}, lock.ErrConflict},
		{"the response proves nothing", true, nil, nil},
	} {
		got := outcome.Classify(t.Context(), errLibrary, c.sent, c.class)
		if !errors.Is(got, errLibrary) || lock.Definite(got) != (c.want != nil) || c.want != nil && !errors.Is(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

// The cause of a context may be the error of another request, and a client library
// may return that error as its own.
func TestCancelCauseIsNotWrapped(t *testing.T) {
	for _, class := range []error{lock.ErrConflict, lock.ErrNotFound, lock.ErrUnavailable, lock.ErrRefused, &lock.ConflictError{Known: true}} {
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(fmt.Errorf("elsewhere: %w", class))
		for name, err := range map[string]error{"from the library": errLibrary, "from the context": ctx.Err(), "the cause": context.Cause(ctx)} {
			got := outcome.Classify(ctx, err, true, nil)
			if lock.Definite(got) || errors.As(got, new(*lock.ConflictError)) || !strings.Contains(got.Error(), "elsewhere") {
				t.Errorf("cause %v, error %s: got %v", class, name, got)
			}
		}
	}
}

// An unsent request causes the cancellation of another request that was sent.
func TestUnsentErrorAsCauseIsIndefinite(t *testing.T) {
	first, cancel := context.WithCancelCause(t.Context())
	if err := outcome.CheckContext(first); err != nil {
		t.Fatal(err)
	}
	cancel(errors.New("shutting down"))
	notSent := outcome.CheckContext(first)
	if !errors.Is(notSent, lock.ErrUnavailable) || !strings.Contains(notSent.Error(), "shutting down") {
		t.Error(notSent)
	}
	if got := outcome.Classify(first, notSent, true, nil); !errors.Is(got, lock.ErrUnavailable) {
		t.Error("want ErrUnavailable, got", got)
	}
	second, cancel := context.WithCancelCause(t.Context())
	cancel(fmt.Errorf("another request: %w", notSent))
	if got := outcome.Classify(second, context.Cause(second), true, nil); lock.Definite(got) {
		t.Error("want an indefinite error, got", got)
	}
}

func TestDefaultTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ctx, cancel := outcome.WithDefaultTimeout(t.Context())
		defer cancel()
		<-ctx.Done()
		if took := time.Since(began); took != outcome.Timeout {
			t.Errorf("after %v", took)
		}
		if got := outcome.WithCause(ctx, errLibrary); !strings.Contains(got.Error(), "no response within 5s") {
			t.Error(got)
		}
		longer, cancel := context.WithTimeout(t.Context(), 3*outcome.Timeout)
		defer cancel()
		if ctx, _ := outcome.WithDefaultTimeout(longer); ctx != longer {
			t.Error("a deadline was replaced")
		}
	})
}

// The context's timer may fire late.
func TestAwaitDeadline(t *testing.T) {
	late, end := context.WithCancel(t.Context())
	ctx := expiredContext{late}
	go end()
	outcome.AwaitDeadline(ctx)
	if ctx.Err() == nil {
		t.Error("returned before the context was done")
	}
	outcome.AwaitDeadline(t.Context())
}

// expiredContext is a context whose deadline has passed.
type expiredContext struct{ context.Context }

func (expiredContext) Deadline() (time.Time, bool) { return time.Now().Add(-time.Second), true }

func TestIsDialError(t *testing.T) {
	for op, want := range map[string]bool{"dial": true, "read": false} {
		if got := outcome.IsDialError(fmt.Errorf("post: %w", &net.OpError{Op: op, Err: errLibrary})); got != want {
			t.Errorf("%s: %v", op, got)
		}
	}
}
