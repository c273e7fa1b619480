// Command lockbench benchmarks distributed locks on real stores: acquire latency, failover
// time, and the trade-offs of lease settings. Run "lockbench help" for its commands and
// exit codes.
package main

import (
	"os"

	"github.com/lockproof/lockproof/cmd/internal/lockbench"
)

func main() { os.Exit(lockbench.Main(os.Args[1:])) }
