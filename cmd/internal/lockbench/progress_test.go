package lockbench

import (
	"testing"

	"github.com/lockproof/lockproof/cmd/internal/cli/clitest"
)

func TestBenchmarkShowsProgress(t *testing.T) {
	clitest.WantProgress(t, rootCommand(), `measuring: 1 of 1: case=uncontended.*, at most .* left`,
		"acquire", "--cases", "uncontended", "--samples", "100000", "--duration", "10m", "--out", t.TempDir())
}
