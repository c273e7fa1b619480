package policy_test

import (
	"errors"
	"log"
	"log/slog"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/backends/internal/policy"
	"github.com/lockproof/lockproof/lock"
)

func TestRisksAreRefusedWhateverTheLogger(t *testing.T) {
	err := policy.Check(t.Context(), "store", false, slog.New(slog.DiscardHandler), []string{"one", "two"})
	if !errors.Is(err, lock.ErrUnsafe) || !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), "one; two") {
		t.Errorf("got %v", err)
	}
	if err := policy.Check(t.Context(), "store", false, nil, nil); err != nil {
		t.Errorf("without risks: %v", err)
	}
}

func TestAcceptedRisksAreLogged(t *testing.T) {
	var out strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&out)
	if err := policy.Check(t.Context(), "store", true, nil, []string{"one", "two"}); err != nil {
		t.Fatal(err)
	}
	if got := out.String(); !strings.Contains(got, "WARN store: one\n") || !strings.Contains(got, "WARN store: two\n") {
		t.Errorf("logged %q", got)
	}
}
