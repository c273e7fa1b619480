package main

import (
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/bench"
)

// peersFlags are the flags of lockbench peers.
type peersFlags struct {
	servers   string
	clients   string
	rounds    int
	failovers int
	ttl       time.Duration
	output    outputFlags
}

func peersCommand() *cobra.Command {
	var f peersFlags
	cmd := &cobra.Command{
		Use:   "peers",
		Short: "Compare the reference lock with other lock libraries",
		Long: `Peers measures the reference lock and other lock libraries on the same servers,
in alternating rounds. It builds the module ` + bench.PeersDir + `, so it needs Go and a
checkout of this repository. Servers that are not installed are skipped.`,
		Example: `  lockbench peers
  lockbench peers --servers etcd --clients 8,64 --out etcd`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	fl := cmd.Flags()
	fl.StringVar(&f.servers, "servers", "nats,etcd,redis,postgres,kubernetes", "servers to compare on, comma-separated")
	fl.StringVar(&f.clients, "clients", "2,8", "numbers of clients that pass a lock around, comma-separated")
	fl.IntVar(&f.rounds, "rounds", 10, "number of rounds; every lock is measured in each")
	fl.IntVar(&f.failovers, "failovers", 12, "number of holders of each lock to crash")
	fl.DurationVar(&f.ttl, "ttl", 3*time.Second, "lease length where all use the same settings, in whole seconds")
	f.output.register(fl)
	return cmd
}

func (f *peersFlags) run(cmd *cobra.Command) error {
	if f.rounds < 1 || f.failovers < 1 {
		return fmt.Errorf("--rounds is %d and --failovers is %d, and both must be at least 1", f.rounds, f.failovers)
	}
	module, err := bench.FindPeersModule()
	if err != nil {
		return err
	}
	out, err := f.output.open(cmd)
	if err != nil {
		return err
	}
	defer out.close()
	r, err := bench.RunPeersModule(cmd.Context(), module, out.stderr, "-servers", f.servers, "-clients", f.clients,
		"-rounds", strconv.Itoa(f.rounds), "-failovers", strconv.Itoa(f.failovers), "-ttl", f.ttl.String())
	return out.finish(r, err)
}
