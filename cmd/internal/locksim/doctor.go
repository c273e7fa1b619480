package locksim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/backends/backendtest"
	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/live/faketime"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/lock"
)

// health is the state of a backend.
type health string

const (
	healthWorks   health = "works"   // started, and passed the contract tests
	healthReady   health = "ready"   // can be started; not tested
	healthMissing health = "missing" // cannot be started on this host
	healthNoSDK   health = "no SDK"  // only lockproof-full can open it, and that is not installed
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

// doctorFlags are the flags of locksim doctor.
type doctorFlags struct {
	install, start bool
	timeout        time.Duration
}

func doctorCommand() *cobra.Command {
	var f doctorFlags
	cmd := &cobra.Command{
		Use:   "doctor [BACKEND...]",
		Short: "Check, install and try the servers",
		Long: `Doctor shows how the server of each backend would be started, or how to install
it. For tcp://HOST:PORT it checks that the server accepts connections.

With --install it first downloads or builds missing servers, pinned and
verified, into the folder lockproof of the user's cache directory. With --start
it starts each server, tests the store contract over two connections, and stops
it.

Exit codes:
  0  no backend is broken
  1  a server did not start, or broke the store contract
  2  interrupted or timed out
  3  a server could not be installed, or one in LOCKPROOF_REQUIRE is missing`,
		Example: `  locksim doctor
  locksim doctor --install dynamodb
  locksim doctor --start nats dynamodb`,
		RunE: f.run,
	}
	cmd.ValidArgsFunction = cobra.FixedCompletions(liveBackendNames(), cobra.ShellCompDirectiveNoFileComp)
	cmd.Flags().BoolVar(&f.install, "install", false, "install the servers that are missing")
	cmd.Flags().BoolVar(&f.start, "start", false, "start each server and test the store contract on it")
	cmd.Flags().DurationVar(&f.timeout, "timeout", 5*time.Minute, "total timeout for all backends, without installing")
	return cmd
}

func (f *doctorFlags) run(cmd *cobra.Command, names []string) error {
	if err := cmp.Or(cli.Positive(cmd, "timeout"), require.Validate(), local.CheckDockerVariable()); err != nil {
		return err
	}
	kinds := lookup.Live()
	if len(names) > 0 {
		kinds = nil
		for _, name := range names {
			k, err := backend.Find(lookup.Live(), name)
			if err != nil {
				return err
			}
			kinds = append(kinds, k)
		}
	}
	if slices.ContainsFunc(kinds, func(k backend.Kind) bool { return k.NeedsSDK }) {
		if err := lookup.PreferFull(cmd.Context()); err != nil {
			return err
		}
	}
	if f.install && !lookup.IsFull() && slices.Contains(names, backend.KindCluster) {
		return lookup.HandOver(cmd.Context(), "pulling the image of kind")
	}
	for _, k := range kinds {
		if f.start || strings.HasPrefix(k.Name, backend.TCPPrefix) {
			lookup.Announce(cmd.Context(), k.Name)
		}
	}
	if f.install {
		if err := install(cmd.Context(), kinds, len(names) > 0, cmd.ErrOrStderr()); err != nil {
			return err
		}
	}
	var all []diagnosis
	deadline := time.Now().Add(f.timeout)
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
		d := diagnose(ctx, k, f.start, cmd.ErrOrStderr())
		limit.Stop()
		cancel(nil)
		all = append(all, d)
		if f.start {
			fmt.Fprintf(cmd.ErrOrStderr(), "%-22s %-8s %s\n", d.name, d.health, time.Since(started).Round(100*time.Millisecond))
		}
	}
	err := printDiagnoses(cmd.OutOrStdout(), all)
	if err == nil && (len(names) == 0 || slices.ContainsFunc(all, func(d diagnosis) bool { return d.health == healthNoSDK })) {
		err = printExtras(cmd.Context(), cmd.OutOrStdout())
	}
	return errors.Join(err, doctorResult(cmd.Context(), all))
}

// diagnose determines the health of one backend.
func diagnose(ctx context.Context, k backend.Kind, start bool, progress io.Writer) diagnosis {
	d := diagnosis{name: k.Name, health: healthReady, detail: k.Summary}
	if ctx.Err() != nil {
		return d.failed(ctx, ctx.Err())
	}
	server, hasServer := local.FindKind(lookup.Servers(), k.Server)
	switch {
	case k.Open == nil:
		return diagnosis{k.Name, healthNoSDK, "needs " + lookup.Full}
	case k.NeedsSDK && server.Elsewhere() != "":
		return diagnosis{k.Name, healthNoSDK, server.Elsewhere() + " is set, which needs " + lookup.Full}
	case hasServer:
		var err error
		if d.detail, err = server.Source(ctx); err != nil {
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
	if missing, ok := errors.AsType[*local.MissingError](err); ok {
		d.health = healthMissing
		d.detail = missing.Detail + ": " + missing.Remedy
		return d
	}
	d.detail = strings.TrimSpace(cli.ErrorLine(err))
	return d
}

// testBackend starts the server, tests the store contract and stops the server.
func testBackend(ctx context.Context, k backend.Kind, progress io.Writer) (description string, err error) {
	fmt.Fprintf(progress, "%-22s starting\n", k.Name)
	stage := cli.StatusOf(ctx).Begin("testing", cli.Progress{What: k.Name + ", starting its server"})
	defer stage.End()
	t, err := k.Open(ctx, backend.Options{Namespace: fmt.Sprintf("lockproof-doctor-%016x", lock.SystemRuntime{}.Uint64())})
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, t.Close()) }()
	if k.NeedsSDK {
		return t.Describe() + "; testing the store contract needs " + lookup.Full, nil
	}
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
		stage.Update(cli.Progress{What: fmt.Sprintf("%s, guarantee %d of %d", k.Name, i+1, len(cases)), Done: i, Total: len(cases)})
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
	t := table{{"backend", "state", ""}}
	for _, d := range all {
		t.add(d.name, string(d.health), redact.String(d.detail))
	}
	_, err := io.WriteString(w, t.format(2))
	return err
}

// printExtras says whether the optional features work here. The lines do not have the form of a
// backend's row, which scripts select by its state.
func printExtras(ctx context.Context, w io.Writer) error {
	clock := "available"
	if err := faketime.Available(); err != nil {
		clock = "unavailable; " + err.Error()
	}
	full, err := lookup.FindFull(ctx)
	if err != nil {
		full = "they need " + err.Error()
	}
	_, err = fmt.Fprintf(w, "\nClock faults in programs and servers:\n%s\n"+
		"Built-in locks on servers other than NATS, lib: subjects, and Docker:\n%s\n", indented(clock), indented(full))
	return err
}

// doctorResult returns the error that determines doctor's exit code.
func doctorResult(ctx context.Context, all []diagnosis) error {
	var required []string
	for _, d := range all {
		switch {
		case d.health == healthBroken:
			return cli.ExitError(exitViolation)
		case d.health == healthSkipped:
			return ctx.Err()
		case d.health == healthMissing && isRequired(d.name), d.health == healthNoSDK && require.Required(d.name):
			required = append(required, d.name)
		}
	}
	if len(required) > 0 {
		return fmt.Errorf("missing backends required by LOCKPROOF_REQUIRE: %s", strings.Join(required, ", "))
	}
	if slices.ContainsFunc(all, func(d diagnosis) bool { return d.health == healthTimeout }) {
		return cli.ExitError(exitUnknown)
	}
	return nil
}

// isRequired reports whether LOCKPROOF_REQUIRE names the backend or its server.
func isRequired(name string) bool {
	k, err := backend.Find(lookup.Live(), name)
	return err == nil && (require.Required(name) || k.Server != "" && require.Required(k.Server))
}

// indented wraps text, and indents it by two columns.
func indented(text string) string {
	return "  " + strings.ReplaceAll(humanize.Wrap(text, cli.Width-2), "\n", "\n  ")
}
