package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/lock"
)

const (
	// operationTimeout bounds an operator's command, which may read thousands of records.
	operationTimeout = 30 * time.Second
	// parallelReads is how many records list reads at a time.
	parallelReads = 16
)

// operator runs the commands that work on locks without holding one.
type operator struct {
	address
	prefix  string
	holders []string
	json    bool
}

// An operation is the part of an operator's command that needs the store.
type operation func(ctx context.Context, client *lock.Client, out io.Writer) error

func operatorCommands() []*cobra.Command {
	o := &operator{}
	list := o.command(o.list, &cobra.Command{
		Use:     "list --backend NAME [flags]",
		Short:   "List the locks in a store, with their holders",
		Example: "  lockrun list --backend nats --prefix deploy.",
	})
	list.Flags().StringVar(&o.prefix, "prefix", "", "list only the locks whose names begin with this")
	inspect := o.command(o.inspect, &cobra.Command{
		Use:     "inspect --backend NAME --lock NAME [flags]",
		Short:   "Show the holders, waiters and data of a lock",
		Long:    "Inspect shows the holders, waiters and data of a lock. It exits with 1 if the\nlock does not exist.",
		Example: "  lockrun inspect --backend nats --lock nightly",
	})
	release := o.command(o.forceRelease, &cobra.Command{
		Use:   "force-release --backend NAME --lock NAME --holder ID [flags]",
		Short: "Remove a holder from a lock",
		Long: `Force-release removes a holder from a lock before its lease has ended. It does
not stop a holder that is alive, which goes on until its next renewal. The next
holder gets a higher token as usual. If an ID does not hold the lock, nothing is
removed, and the exit code is 1.`,
		Example: "  lockrun force-release --backend nats --lock deploy --holder 5f0c41d2e87a9b36-1",
	})
	release.Flags().StringArrayVar(&o.holders, "holder", nil,
		"`ID` of the holder, as inspect shows it; repeat it for several readers")
	all := []*cobra.Command{list, inspect, release}
	for _, cmd := range all {
		o.register(cmd, cmd != list)
		cmd.Flags().BoolVar(&o.json, "json", false, "print JSON")
	}
	return all
}

// command makes cmd run op on an existing namespace.
func (o *operator) command(op operation, cmd *cobra.Command) *cobra.Command {
	cmd.Args = func(_ *cobra.Command, args []string) error {
		if len(args) > 0 {
			return fmt.Errorf("unexpected argument %q; %s takes only flags, and runs no command", args[0], cmd.Name())
		}
		return nil
	}
	cmd.RunE = func(*cobra.Command, []string) error {
		if err := o.validate(cmd.Flag("lock") != nil); err != nil {
			return err
		}
		if cmd.Flag("holder") != nil && len(o.holders) == 0 {
			return errors.New("--holder is required; lockrun inspect shows the IDs")
		}
		settings := connect.Options{Existing: true, TTL: defaultTTL, Logger: slog.New(slog.DiscardHandler)}
		store, closeStore, err := o.open(cmd.Context(), settings)
		if err != nil {
			return err
		}
		defer closeStore()
		client, err := lock.New(store, lock.Config{TTL: defaultTTL}) // it holds nothing, so it needs no Close
		if err != nil {
			return err
		}
		late := fmt.Errorf("the store is down or too slow: no result within %s", operationTimeout)
		ctx, cancel := context.WithTimeoutCause(cmd.Context(), operationTimeout, late)
		defer cancel()
		return op(ctx, client, cmd.OutOrStdout())
	}
	return cmd
}

func (o *operator) list(ctx context.Context, client *lock.Client, out io.Writer) error {
	names, err := client.List(ctx, o.prefix)
	if err != nil {
		return err
	}
	locks := make([]lockView, len(names))
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(parallelReads)
	for i, name := range names {
		reads.Go(func() error {
			info, err := client.Inspect(ctx, name)
			locks[i] = viewOf(info)
			if errors.Is(err, lock.ErrRefused) { // a foreign or forbidden key must not hide the others
				locks[i].Name, locks[i].Error = name, err.Error()
				return nil
			}
			return err
		})
	}
	if err := reads.Wait(); err != nil {
		return err
	}
	return o.print(out, locks, table(locks))
}

func (o *operator) inspect(ctx context.Context, client *lock.Client, out io.Writer) error {
	info, err := o.read(ctx, client)
	if err != nil {
		return err
	}
	view := viewOf(info)
	return o.print(out, view, view.details())
}

// read returns the record of the lock, which must exist.
func (o *operator) read(ctx context.Context, client *lock.Client) (lock.Info, error) {
	info, err := client.Inspect(ctx, o.lock)
	if err == nil && info.Revision == "" {
		err = &exitError{exitNotFound, fmt.Errorf("there is no lock %q; lockrun list shows the names", o.lock)}
	}
	return info, err
}

// forceRelease goes by ID, because an owner may have acquired the lock again since the
// operator looked.
func (o *operator) forceRelease(ctx context.Context, client *lock.Client, out io.Writer) error {
	info, err := o.read(ctx, client)
	if err != nil {
		return err
	}
	for _, id := range o.holders {
		if !slices.ContainsFunc(info.Holders, func(h lock.HolderInfo) bool { return h.ID == id }) {
			const text = "nothing was removed: %q is not the ID of a holder of lock %q, which is %s"
			return &exitError{exitNotFound, fmt.Errorf(text, id, o.lock, viewOf(info).state())}
		}
	}
	spared := func(h lock.HolderInfo) bool { return !slices.Contains(o.holders, h.ID) }
	info.Holders = slices.DeleteFunc(info.Holders, spared)
	err = client.ForceRelease(ctx, info)
	if errors.Is(err, lock.ErrConflict) {
		return &exitError{exitNotFound, err}
	}
	if err != nil {
		return err
	}
	removed := viewOf(info).Holders
	var text strings.Builder
	fmt.Fprintf(&text, "Removed from lock %q with token %d:\n", o.lock, info.Token)
	for _, h := range removed {
		fmt.Fprintf(&text, "%s\n", h)
	}
	text.WriteString("A holder that is alive goes on until its next renewal, also beside a new holder.\n")
	text.WriteString("Until then, only fencing tokens protect the resource.\n")
	return o.print(out, map[string]any{"name": o.lock, "token": info.Token, "removed": removed}, text.String())
}
