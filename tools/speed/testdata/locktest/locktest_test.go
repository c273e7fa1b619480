// Package locktest_test has the tests that tools/speed times.
package locktest_test

import (
	"flag"
	"testing"

	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/locktest"
)

var seeds = flag.Int("seeds", 1, "number of seeds of TestRun")

func TestRun(t *testing.T) {
	locktest.Run(t, reference.Subject().Spec, locktest.Seeds(*seeds), locktest.Faults("all"))
}

func TestReplay(t *testing.T) { locktest.Replay(t, reference.Subject().Spec, "turns.race") }
