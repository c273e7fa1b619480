package harness

import (
	"path/filepath"
	"testing"

	"go.uber.org/goleak"

	"github.com/lockproof/lockproof/internal/slow"
)

// takesRealTime marks a test as slow, and checks that it leaks no goroutine or temporary file.
func takesRealTime(t *testing.T) {
	t.Helper()
	slow.Test(t)
	before := goleak.IgnoreCurrent()
	temp := t.TempDir()
	t.Setenv("TMPDIR", temp)
	t.Cleanup(func() {
		goleak.VerifyNone(t, before)
		left, err := filepath.Glob(filepath.Join(temp, "*"))
		if err != nil || len(left) > 0 {
			t.Errorf("left in the temporary directory: %v, %v", left, err)
		}
	})
}

// For the tests in package harness_test, which need package search and so cannot be in this one.
var (
	TakesRealTime     = takesRealTime
	SimulateUnchecked = simulateUnchecked
	OwnerName         = ownerName
	Sleep             = sleep
)

type NoStore = noStore
