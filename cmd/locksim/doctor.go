package main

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
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/testbed"
	"github.com/lockproof/lockproof/testbed/require"
	"github.com/lockproof/lockproof/testbed/servers"
)

// The states of a backend.
type health string

const (
	works   health = "works"   // started, and kept the contract
	ready   health = "ready"   // can be started; not tested
	absent  health = "missing" // cannot be started here; the remedy says why
	broken  health = "broken"  // found, but does not start or breaks the contract
	skipped health = "not run" // interrupted before or during the test
	overdue health = "timeout" // the test did not finish in its share of --timeout
)

var (
	errContract      = errors.New("the store contract failed")
	errDoctorTimeout = errors.New("not finished in time; name it alone, or raise --timeout")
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
		Short: "Show how each backend's server is started, and whether it works",
		Long: "Without --start: print how each server would be started, or the command that\n" +
			"installs it. With --start: start each server, test the store contract on two\n" +
			"connections, and stop it.\n\n" +
			"Exit codes: 0 nothing is broken; 1 a store broke its contract or did not start;\n" +
			"2 interrupted or timed out; 3 a server named in LOCKPROOF_REQUIRE is missing.",
		RunE: func(cmd *cobra.Command, names []string) error { return doctor(cmd, names, start, timeout) },
	}
	cmd.ValidArgsFunction = oneOf(realBackends())
	cmd.Flags().BoolVar(&start, "start", false, "start each server and test the store contract on it")
	cmd.Flags().DurationVar(&timeout, "timeout", 5*time.Minute, "time for all backends together")
	return cmd
}

func doctor(cmd *cobra.Command, names []string, start bool, timeout time.Duration) error {
	if timeout <= 0 {
		return fmt.Errorf("--timeout is %s and must be more than 0", timeout)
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
		begun := time.Now()
		share := deadline.Sub(begun)
		if i < len(kinds)-1 {
			share /= 2 // a server that hangs leaves time for the others
		}
		// Not a deadline: a client could fail at it before ctx ends, and look broken.
		ctx, cancel := context.WithCancelCause(cmd.Context())
		limit := time.AfterFunc(share, func() { cancel(errDoctorTimeout) })
		d := diagnose(ctx, k, start, cmd.ErrOrStderr())
		limit.Stop()
		cancel(nil)
		all = append(all, d)
		if start {
			fmt.Fprintf(cmd.ErrOrStderr(), "%-22s %-8s %s\n", d.name, d.health, time.Since(begun).Round(100*time.Millisecond))
		}
	}
	if err := printDiagnoses(cmd.OutOrStdout(), all); err != nil {
		return errors.Join(err, conclusion(cmd.Context(), all))
	}
	return conclusion(cmd.Context(), all)
}

// diagnose examines one backend.
func diagnose(ctx context.Context, k backend.Kind, start bool, progress io.Writer) diagnosis {
	d := diagnosis{name: k.Name, health: ready, detail: k.Summary}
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
	if !start {
		return d
	}
	described, err := examine(ctx, k, progress)
	if described != "" {
		d.detail = described
	}
	if err != nil {
		return d.failed(ctx, err)
	}
	d.health = works
	return d
}

// failed distinguishes a missing server from a broken one, an interrupt and a timeout.
func (d diagnosis) failed(ctx context.Context, err error) diagnosis {
	if ctx.Err() != nil && !errors.Is(err, errContract) {
		d.health, d.detail = skipped, "interrupted"
		if errors.Is(context.Cause(ctx), errDoctorTimeout) {
			d.health, d.detail = overdue, errDoctorTimeout.Error()
		}
		return d
	}
	d.health = broken
	if missing := (*servers.MissingError)(nil); errors.As(err, &missing) {
		d.health = absent
		d.detail = missing.Detail + ": " + missing.Remedy
		return d
	}
	d.detail = strings.TrimSpace(oneLine(err))
	return d
}

// examine starts the server, tests the store contract and stops the server.
func examine(ctx context.Context, k backend.Kind, progress io.Writer) (described string, err error) {
	fmt.Fprintf(progress, "%-22s starting\n", k.Name)
	printf := progressLines(progress)
	t, err := k.Open(ctx, backend.Options{Container: fmt.Sprintf("lockproof-doctor-%016x", lock.SystemRuntime{}.Uint64())})
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, t.Close()) }()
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
	cases := slices.DeleteFunc(backendtest.Cases(), func(c backendtest.Case) bool { return c.Skip(stores[0], options) != "" })
	for i, c := range cases {
		printf("%-22s testing  guarantee %d of %d", k.Name, i+1, len(cases))
		switch err := c.Run(ctx, stores[0], options); {
		case ctx.Err() != nil:
			return t.Describe(), ctx.Err()
		case err != nil: // the first failure is the most telling one
			return t.Describe(), fmt.Errorf("%w: %w", errContract, err)
		}
	}
	return fmt.Sprintf("%s; %d guarantees of the contract tested", t.Describe(), len(cases)), nil
}

func printDiagnoses(w io.Writer, all []diagnosis) error {
	t := columns{header: []string{"backend", "state", ""}, wrapped: 2}
	for _, d := range all {
		t.add(d.name, string(d.health), redact.String(d.detail))
	}
	return t.print(w)
}

// conclusion is the exit code's error.
func conclusion(ctx context.Context, all []diagnosis) error {
	var required []string
	for _, d := range all {
		switch {
		case d.health == broken:
			return ended(exitViolation)
		case d.health == skipped:
			return ctx.Err()
		case d.health == absent && requires(d.name):
			required = append(required, d.name)
		}
	}
	if len(required) > 0 {
		return fmt.Errorf("LOCKPROOF_REQUIRE names what is missing: %s", strings.Join(required, ", "))
	}
	if slices.ContainsFunc(all, func(d diagnosis) bool { return d.health == overdue }) {
		return ended(exitUnknown)
	}
	return nil
}

// requires: a backend is required by its own name or by that of its server.
func requires(backend string) bool {
	k, err := testbed.Find(backend)
	return err == nil && (require.Required(backend) || k.Server != "" && require.Required(k.Server))
}
