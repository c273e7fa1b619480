package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockproof/lockproof/bench/remote"
	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/search"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/testbed/fleet"
)

// agentClock is the clock of lockbench agent. Tests replace it with a skewed one.
var agentClock = lock.SystemRuntime{}.Now

func agentCommand() *cobra.Command {
	var name string
	cmd := &cobra.Command{
		Use:   "agent",
		Short: "Run clients on this host for lockbench machines",
		Long: `Agent joins a measurement of lockbench machines, waiting for one if necessary,
and exits when it ends. It needs the same build of lockbench and the same
NATS_URL, with the credential variables of the nats command. If another store
is measured, that store's variable must be set here too (see locksim doctor).`,
		Example: `  NATS_URL=nats://nats.example.com lockbench agent`,
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := remote.CheckName(name); err != nil {
				return fmt.Errorf("--name: %w", err)
			}
			conn, build, err := joinNATS(cmd.Context())
			if err != nil {
				return err
			}
			defer conn.Close()
			host, err := os.Hostname()
			if err != nil {
				host = "agent"
			}
			a := remote.Agent{
				Conn: conn, Measurement: name, Name: host + "-" + strconv.Itoa(os.Getpid()), Build: build, Now: agentClock,
				Log: func(line string) { fmt.Fprintln(cmd.ErrOrStderr(), cli.Line(line)) },
			}
			return a.Run(cmd.Context())
		},
	}
	registerMeasurement(cmd.Flags(), &name)
	return cmd
}

func registerMeasurement(fl *pflag.FlagSet, name *string) {
	fl.StringVar(name, "name", "machines", "name of the measurement, if there are several on one server")
}

// buildID identifies this program as locksim sweep does: by its source, and by the trace
// hashes of a few simulated runs.
func buildID(ctx context.Context) (string, error) {
	id, err := cli.Identify()
	if err != nil {
		return "", err
	}
	base := scenario.Scenario{Subject: reference.Name, Backend: scenario.BackendSim, Kinds: fault.Kinds(), Duration: scenario.Duration(10 * time.Second)}
	b, err := fleet.NewBuild(ctx, search.Sweep{Subject: reference.Subject(), Base: base.WithDefaults(), First: 1, Seeds: 8}, id.Source, id.Binary)
	return b.String(), err
}

// joinNATS connects to the agents' NATS server and identifies this build.
func joinNATS(ctx context.Context) (conn *natsgo.Conn, build string, err error) {
	if conn, err = remote.Connect(); err != nil {
		return nil, "", err
	}
	if build, err = buildID(ctx); err != nil {
		conn.Close()
		return nil, "", err
	}
	return conn, build, nil
}
