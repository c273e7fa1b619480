package workload

import (
	"strings"
	"testing"
)

func TestCoverageNamesLimitOfFileCalls(t *testing.T) {
	for _, files := range []bool{false, true} {
		if text := (Coverage{Depth: 3, Files: files}).String(); strings.Contains(text, "file calls that change nothing") != files {
			t.Errorf("with Files %v: %q", files, text)
		}
	}
}
