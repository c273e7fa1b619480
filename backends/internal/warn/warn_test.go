package warn_test

import (
	"context"
	"log"
	"log/slog"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/backends/internal/warn"
)

func TestCheckUsesDefaultLogger(t *testing.T) {
	var out strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&out)
	warn.Check(t.Context(), nil, "store", func(ctx context.Context) []string {
		if _, ok := ctx.Deadline(); !ok {
			t.Error("the check has no deadline")
		}
		return []string{"one", "two"}
	})
	if got := out.String(); !strings.Contains(got, "WARN store: one\n") || !strings.Contains(got, "WARN store: two\n") {
		t.Errorf("logged %q", got)
	}
}

func TestCheckIsSkippedIfDiscarded(t *testing.T) {
	warn.Check(t.Context(), slog.New(slog.DiscardHandler), "store", func(context.Context) []string {
		t.Error("the check ran")
		return nil
	})
}
