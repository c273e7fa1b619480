package election_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/lock/election"
)

// The elector of client-go would retry a refused name for ever.
func TestNewRefusesInvalidName(t *testing.T) {
	for _, name := range []string{strings.Repeat("n", 945), "lockproof-queue/a"} {
		if _, err := election.New(memory.New(), name, election.Config{}); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("%.20s: %v", name, err)
		}
	}
}
