// Command lockproof-full is locksim and lockbench with the SDK of every store and of Docker, and the
// adapters of the lib: subjects. There is no need to run it: those two do, when a command needs it.
package main

import (
	"cmp"
	"fmt"
	"os"
	"os/signal"
	"slices"

	"k8s.io/klog/v2"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/lockbench"
	"github.com/lockproof/lockproof/cmd/internal/locksim"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/libraries"
	"github.com/lockproof/lockproof/internal/servers/libraries/adapter"
	"github.com/lockproof/lockproof/internal/servers/sdk"
)

const usage = `Lockproof-full is locksim and lockbench with the SDK of every store. There is no
need to run it: those two do, when a command needs it.

Usage:
  lockproof-full locksim ARG...
  lockproof-full lockbench ARG...
  lockproof-full adapter [--defaults] lib:NAME
  lockproof-full --version
`

func main() {
	release := container.KeepCluster() // one cluster serves the whole command
	code := run(os.Args[1:])
	signal.Ignore(os.Interrupt) // kind inherits that, so Ctrl-C cannot leave half a cluster behind
	status := cli.NewStatus(os.Stderr)
	status.Begin("stopping", cli.Progress{What: "the cluster"})
	err := release()
	status.Stop()
	if err != nil {
		cli.PrintMessage(os.Stderr, lookup.Full, cli.ErrorText(err))
		code = cmp.Or(code, report.ExitCannotRun)
	}
	os.Exit(code)
}

func run(args []string) int {
	klog.SetLogger(klog.Logger{}) // client-go logs errors that it also returns
	lookup.Live, lookup.Servers = sdk.All, container.Kinds
	if len(args) == 0 {
		args = []string{"--help"}
	}
	switch args[0] {
	case "locksim":
		return locksim.Main(args[1:])
	case "lockbench":
		return lockbench.Main(args[1:])
	case "adapter":
		l, err := libraries.Find(args[len(args)-1])
		if err == nil {
			adapter.Run(l, slices.Contains(args, libraries.DefaultsFlag))
		}
		fmt.Fprintln(os.Stderr, lookup.Full+":", err)
	case "--version":
		fmt.Println(lookup.Full, cli.Source())
		return report.ExitOK
	case "--help", "-h":
		fmt.Print(usage)
		return report.ExitOK
	default:
		if locksim.HasCommand(args[0]) { // locksim starts its child processes with its own path and a command
			return locksim.Main(args)
		}
		fmt.Fprintf(os.Stderr, "%s: unknown command %q; see %[1]s --help\n", lookup.Full, args[0])
	}
	return report.ExitCannotRun
}
