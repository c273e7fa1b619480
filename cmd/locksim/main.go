// Command locksim tests a distributed lock under faults, in a deterministic simulator and
// on real servers, and reports whether it kept its promises.
//
// The exit code is 0 if there was no new violation; 1 for a violation; 2 for an unknown verdict
// (a checker gave up, the run was interrupted, it had too little coverage, a stall may explain
// a failure, or the lock contradicts its declaration); and 3 if the command could not run or
// could not write a result. A violation takes precedence over a write error. A crash ends the
// command with SIGABRT, except on Windows.
package main

import (
	"os"

	"github.com/lockproof/lockproof/cmd/internal/locksim"
)

func main() { os.Exit(locksim.Main(os.Args[1:])) }
