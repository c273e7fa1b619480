package explore

import (
	"strings"
	"testing"
)

func TestSameFileCalls(t *testing.T) {
	const acquire = "flock stat open create unlink"
	for other, want := range map[string]bool{
		"stat flock open create unlink":            true,
		"flock flock stat stat open create unlink": true,
		"flock stat open unlink create unlink":     false, // it removes a stale file
		"flock stat open read create unlink":       false, // it overwrites one
	} {
		if got := sameFileCalls(strings.Fields(acquire), strings.Fields(other)); got != want {
			t.Errorf("%s: got %v", other, got)
		}
	}
}

func TestCoverageNamesLimitOfFileCalls(t *testing.T) {
	for _, files := range []bool{false, true} {
		if text := (Coverage{Depth: 3, Files: files}).String(); strings.Contains(text, "file calls that change nothing") != files {
			t.Errorf("with Files %v: %q", files, text)
		}
	}
}
