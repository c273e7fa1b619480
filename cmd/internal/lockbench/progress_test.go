package lockbench

import (
	"testing"

	"github.com/lockproof/lockproof/cmd/internal/cli/clitest"
)

func TestBenchmarkShowsProgress(t *testing.T) {
	clitest.WantProgress(t, rootCommand(), `measuring: 1 of 1: case=uncontended.*, at most .* left`,
		"acquire", "--cases", "uncontended", "--samples", "100000", "--duration", "10m", "--out", t.TempDir())
}

func TestTuneSaysHowLongItTakes(t *testing.T) {
	clitest.WantProgress(t, rootCommand(), `(?s)This will take about 12m, of which 10m .*measuring: ttl 2s, round \d of 3 [^\n]*, about \d+m left`,
		"tune", "--backend", "memory", "--max-failover", "15s", "--survive", "5s", "--out", t.TempDir())
}
