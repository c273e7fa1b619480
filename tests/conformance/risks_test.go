//go:build sdk

package conformance_test

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// wantRisks checks that open refuses a store for risks that contain the given texts, whatever its
// logger, and that AllowUnsafe accepts them with a warning for each. Without texts, the store is safe.
func wantRisks(t *testing.T, open func(allowUnsafe bool, l *slog.Logger) error, want ...string) {
	t.Helper()
	err := open(false, slog.New(slog.DiscardHandler))
	if len(want) == 0 && err != nil {
		t.Error("a safe store:", err)
	}
	for _, text := range want {
		if !errors.Is(err, lock.ErrUnsafe) || !strings.Contains(err.Error(), text) {
			t.Errorf("want a refusal that says %q, got %v", text, err)
		}
	}
	storetest.WantWarnings(t, func(l *slog.Logger) { storetest.Must(t, open(true, l)) }, want...)
}
