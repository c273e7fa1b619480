package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	userstores "github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/bench/remote"
	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/search"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/testbed/fleet"
	"github.com/lockproof/lockproof/testbed/servers"
)

// agentClock is the clock of lockbench agent. Tests give it one that is wrong.
var agentClock = lock.SystemRuntime{}.Now

func agentCommand() *cobra.Command {
	var name string
	cmd := &cobra.Command{
		Use:   "agent",
		Short: "Run clients on this machine for lockbench machines",
		Long: "agent joins the measurement of lockbench machines, or waits until there is one,\n" +
			"and ends with it. It needs the same build of lockbench and the same NATS server,\n" +
			"that of NATS_URL, with the credentials that the command nats takes from the\n" +
			"environment. If another store is measured, its variable is needed here too\n" +
			"(locksim doctor).",
		Args: takesNothing,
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

// joinNATS connects to the server that the agents share, and says what build this is. The connection ends when it
// breaks: what is measured then is of no use.
func joinNATS(ctx context.Context) (conn *natsgo.Conn, build string, err error) {
	url := servers.NATSURL()
	if url == "" {
		return nil, "", errors.New("no NATS server is named; set NATS_URL to one that all machines reach")
	}
	conn, err = userstores.NATS(url, natsgo.NoReconnect(), natsgo.Timeout(5*time.Second), natsgo.PingInterval(2*time.Second), natsgo.MaxPingsOutstanding(2))
	if err != nil {
		return nil, "", err
	}
	if build, err = buildOf(ctx); err != nil {
		conn.Close()
		return nil, "", err
	}
	return conn, build, nil
}

// buildOf identifies this program as locksim sweep does: by its source, and by a hash of what the lock does in the simulator.
func buildOf(ctx context.Context) (string, error) {
	id, err := cli.Identify()
	if err != nil {
		return "", err
	}
	base := scenario.Scenario{Subject: reference.Name, Backend: scenario.BackendSim, Kinds: fault.Kinds(), Duration: scenario.Duration(10 * time.Second)}
	b, err := fleet.NewBuild(ctx, search.Sweep{Subject: reference.Subject(), Base: base.WithDefaults(), First: 1, Seeds: 8}, id.Source, id.Binary)
	return b.String(), err
}
