// Package warn logs the dangerous settings that a backend finds when it opens a
// store.
//
// The exported API may only grow, because backends of earlier releases may be built
// against it (see package watch).
package warn

import (
	"cmp"
	"context"
	"log/slog"
	"time"
)

// timeout limits how long a check can delay Open.
const timeout = 2 * time.Second

// Check calls find and logs each message that it returns at level Warn, prefixed
// with backend. A message says what is dangerous and what to set. A nil logger means
// [slog.Default]. If the logger discards warnings, find is not called.
//
// find cannot fail: it leaves out what the server does not tell it.
func Check(ctx context.Context, logger *slog.Logger, backend string, find func(context.Context) []string) {
	logger = cmp.Or(logger, slog.Default())
	if !logger.Enabled(ctx, slog.LevelWarn) {
		return
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, message := range find(limited) {
		Log(ctx, logger, backend, message)
	}
}

// Log logs one message, as [Check] does.
func Log(ctx context.Context, logger *slog.Logger, backend, message string) {
	cmp.Or(logger, slog.Default()).WarnContext(ctx, backend+": "+message)
}
