// Package policy decides, in the same way for every backend, whether Open accepts a store.
package policy

import (
	"cmp"
	"context"
	"log/slog"
	"strings"

	"github.com/lockproof/lockproof/lock"
)

// Check returns an error that matches [lock.ErrUnsafe] if there are risks. A risk is a sentence about
// a setting with which an ordinary failure loses acknowledged writes, and says what to change.
//
// With allow, which is the backend's AllowUnsafe, Check logs each risk at level Warn instead. A nil
// logger means [slog.Default].
func Check(ctx context.Context, backend string, allow bool, logger *slog.Logger, risks []string) error {
	if len(risks) > 0 && !allow {
		return unsafeError(risks)
	}
	for _, risk := range risks {
		cmp.Or(logger, slog.Default()).WarnContext(ctx, backend+": "+risk)
	}
	return nil
}

type unsafeError []string

func (e unsafeError) Error() string {
	return "the store could give a lock to two holders: " + strings.Join(e, "; ") + " (AllowUnsafe accepts the risk)"
}

func (unsafeError) Unwrap() error { return lock.ErrUnsafe }
