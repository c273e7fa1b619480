package report_test

import (
	"fmt"
	"os"
	"time"

	"github.com/lockproof/lockproof/bench/report"
	"github.com/lockproof/lockproof/bench/result"
)

func ExampleTerminal() {
	r := &result.Result{
		Schema: result.Schema, Kind: result.Acquire, Command: "lockbench acquire",
		Date:    time.Date(2026, 11, 20, 9, 30, 0, 0, time.UTC),
		Machine: result.Machine{OS: "linux", Arch: "amd64", Cores: 2, Go: "go1.26"},
		Cells: []result.Cell{{
			Name:    "memory/uncontended",
			Labels:  []result.Label{{Key: "server", Value: "none"}},
			Metrics: []result.Metric{{Name: "acquire/CAS", Unit: "x", Value: 1.04, Low: 1.02, High: 1.07, Better: result.LowerIsBetter}},
		}},
	}
	if err := report.Terminal(os.Stdout, r, 100); err != nil {
		fmt.Println(err)
	}
	// Output:
	// Acquire latency
	//   server   none
	//   cells    1
	//   command  lockbench acquire
	//   machine  2 cores, linux/amd64, go1.26
	//   date     2026-11-20 09:30 UTC
	//
	// Metrics
	//  cell                acquire/CAS ↓
	// ───────────────────────────────────
	//  memory/uncontended          1.04x
	//                        1.02x–1.07x
	//
	// ↓ lower is better, ↑ higher is better; ranges are 95 % confidence intervals.
}
