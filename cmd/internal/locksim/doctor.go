package locksim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/backends/backendtest"
	"github.com/lockproof/lockproof/cmd/internal/table"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/internal/faketime"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/testbed"
	"github.com/lockproof/lockproof/testbed/require"
	"github.com/lockproof/lockproof/testbed/servers"
)

// health is the state of a backend.
type health string

const (
	healthWorks   health = "works"   // started, and passed the contract tests
	healthReady   health = "ready"   // can be started; not tested
	healthMissing health = "missing" // cannot be started on this host
	healthBroken  health = "broken"  // installed, but does not start or fails the contract tests
	healthSkipped health = "not run" // interrupted before or during the test
	healthTimeout health = "timeout" // did not finish within its share of --timeout
)

var (
	errContract      = errors.New("the store contract failed")
	errDoctorTimeout = errors.New("timed out; test this backend alone, or raise --timeout")
)

type diagnosis struct {
	name   string
	health health
	detail string // how it is started, its version, or the remedy
}

func doctorCommand() *cobra.Command {
	var start bool
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "doctor [BACKEND...]",
		Short: "Check which backends are available and working",
		Long: `Doctor shows how the server of each backend would be started, or how to install
it. With --start it starts each server, tests the store contract over two
connections, and stops it. For tcp://HOST:PORT it checks that the server accepts
connections.

Exit codes:
  0  no backend is broken
  1  a server did not start, or broke the store contract
  2  interrupted or timed out
  3  a server named in LOCKPROOF_REQUIRE is missing or unknown`,
		Example: `  locksim doctor
  locksim doctor --start nats dynamodb`,
		RunE: func(cmd *cobra.Command, names []string) error { return doctor(cmd, names, start, timeout) },
	}
	cmd.ValidArgsFunction = completeNames(liveBackendNames())
	cmd.Flags().BoolVar(&start, "start", false, "start each server and test the store contract on it")
	cmd.Flags().DurationVar(&timeout, "timeout", 5*time.Minute, "total timeout for all backends")
	return cmd
}

func doctor(cmd *cobra.Command, names []string, start bool, timeout time.Duration) error {
	if timeout <= 0 {
		return fmt.Errorf("--timeout is %s and must be more than 0", timeout)
	}
	if err := require.Validate(); err != nil {
		return err
	}
	kinds := testbed.All()
	if len(names) > 0 {
		kinds = nil
		for _, name := range names {
			k, err := testbed.Find(name)
			if err != nil {
				return err
			}
			kinds = append(kinds, k)
		}
	}
	var all []diagnosis
	deadline := time.Now().Add(timeout)
	for i, k := range kinds {
		started := time.Now()
		share := deadline.Sub(started)
		if i < len(kinds)-1 {
			share /= 2 // so that a hung server leaves time for the others
		}
		// Cancel instead of setting a deadline: a client could time out just before ctx is
		// done, and look broken.
		ctx, cancel := context.WithCancelCause(cmd.Context())
		limit := time.AfterFunc(share, func() { cancel(errDoctorTimeout) })
		d := diagnose(ctx, k, start, cmd.ErrOrStderr())
		limit.Stop()
		cancel(nil)
		all = append(all, d)
		if start {
			fmt.Fprintf(cmd.ErrOrStderr(), "%-22s %-8s %s\n", d.name, d.health, time.Since(started).Round(100*time.Millisecond))
		}
	}
	err := printDiagnoses(cmd.OutOrStdout(), all)
	if err == nil && len(names) == 0 {
		err = printFaketime(cmd.OutOrStdout())
	}
	if err != nil {
		return errors.Join(err, doctorResult(cmd.Context(), all))
	}
	return doctorResult(cmd.Context(), all)
}

// diagnose determines the health of one backend.
func diagnose(ctx context.Context, k backend.Kind, start bool, progress io.Writer) diagnosis {
	d := diagnosis{name: k.Name, health: healthReady, detail: k.Summary}
	if ctx.Err() != nil {
		return d.failed(ctx, ctx.Err())
	}
	if k.Server != "" {
		server, err := servers.FindKind(k.Server)
		if err == nil {
			d.detail, err = server.Source(ctx)
		}
		if err != nil {
			return d.failed(ctx, err)
		}
	}
	if !start && !strings.HasPrefix(k.Name, backend.TCPPrefix) { // trying an address starts nothing
		return d
	}
	description, err := testBackend(ctx, k, progress)
	if description != "" {
		d.detail = description
	}
	if err != nil {
		return d.failed(ctx, err)
	}
	d.health = healthWorks
	return d
}

// failed distinguishes a missing server from a broken one, an interrupt and a timeout.
func (d diagnosis) failed(ctx context.Context, err error) diagnosis {
	if ctx.Err() != nil && !errors.Is(err, errContract) {
		d.health, d.detail = healthSkipped, "interrupted"
		if errors.Is(context.Cause(ctx), errDoctorTimeout) {
			d.health, d.detail = healthTimeout, errDoctorTimeout.Error()
		}
		return d
	}
	d.health = healthBroken
	if missing := (*servers.MissingError)(nil); errors.As(err, &missing) {
		d.health = healthMissing
		d.detail = missing.Detail + ": " + missing.Remedy
		return d
	}
	d.detail = strings.TrimSpace(errorLine(err))
	return d
}

// testBackend starts the server, tests the store contract and stops the server.
func testBackend(ctx context.Context, k backend.Kind, progress io.Writer) (description string, err error) {
	fmt.Fprintf(progress, "%-22s starting\n", k.Name)
	printf := progressLines(progress)
	t, err := k.Open(ctx, backend.Options{Namespace: fmt.Sprintf("lockproof-doctor-%016x", lock.SystemRuntime{}.Uint64())})
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, t.Close()) }()
	if k.NoStore {
		return t.Describe(), nil
	}
	var stores []lock.Store
	for i := range 2 {
		c, err := t.Connect(ctx, i, "")
		if err != nil {
			return t.Describe(), err
		}
		defer c.Close()
		stores = append(stores, c.Store)
	}
	options := backendtest.Options{Other: stores[1]}
	cases := slices.DeleteFunc(backendtest.Cases(), func(c backendtest.Case) bool { return c.Skip(stores[0]) != "" })
	for i, c := range cases {
		printf("%-22s testing  guarantee %d of %d", k.Name, i+1, len(cases))
		switch err := c.Run(ctx, stores[0], options); {
		case ctx.Err() != nil:
			return t.Describe(), ctx.Err()
		case err != nil: // later failures are usually consequences
			return t.Describe(), fmt.Errorf("%w: %w", errContract, err)
		}
	}
	return fmt.Sprintf("%s; %d contract guarantees tested", t.Describe(), len(cases)), nil
}

func printDiagnoses(w io.Writer, all []diagnosis) error {
	t := table.New("backend", "state", "").Wrap(2)
	for _, d := range all {
		t.Add(d.name, string(d.health), redact.String(d.detail))
	}
	return t.Print(w)
}

// printFaketime says whether clock faults can reach programs and servers. The line does not have the
// form of a backend's row, which scripts select by its state.
func printFaketime(w io.Writer) error {
	state, err := faketime.Library()
	if err != nil {
		state = "unavailable; " + err.Error()
	}
	_, err = fmt.Fprintf(w, "\nlibfaketime, for clock faults in programs and servers:\n  %s\n", state)
	return err
}

// doctorResult returns the error that determines doctor's exit code.
func doctorResult(ctx context.Context, all []diagnosis) error {
	var required []string
	for _, d := range all {
		switch {
		case d.health == healthBroken:
			return exitWith(exitViolation)
		case d.health == healthSkipped:
			return ctx.Err()
		case d.health == healthMissing && isRequired(d.name):
			required = append(required, d.name)
		}
	}
	if len(required) > 0 {
		return fmt.Errorf("missing backends required by LOCKPROOF_REQUIRE: %s", strings.Join(required, ", "))
	}
	if slices.ContainsFunc(all, func(d diagnosis) bool { return d.health == healthTimeout }) {
		return exitWith(exitUnknown)
	}
	return nil
}

// isRequired reports whether LOCKPROOF_REQUIRE names the backend or its server.
func isRequired(backend string) bool {
	k, err := testbed.Find(backend)
	return err == nil && (require.Required(backend) || k.Server != "" && require.Required(k.Server))
}
