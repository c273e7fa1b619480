package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/lock"
)

const (
	// operationTimeout bounds an operator's command, which may read thousands of records. It does not
	// bound the deletions of prune, which may have to watch a key for its ttl.
	operationTimeout = 30 * time.Second
	// parallelReads is how many records list reads at a time.
	parallelReads = 16
)

// operator runs the commands that work on locks without holding one.
type operator struct {
	address
	prefix     string
	holders    []string
	firstToken uint64
	json       bool
}

// An operation is the part of an operator's command that needs the store.
type operation func(ctx context.Context, client clients, out io.Writer) error

// clients are an operator's access to a store. They hold nothing, so they need no Close.
type clients struct {
	*lock.Client              // reads no queues
	scanning     *lock.Client // reads them, if the store can
}

func newClients(store lock.Store, config lock.Config) (clients, error) {
	plain, err := lock.New(store, config)
	if err != nil {
		return clients{}, err
	}
	config.Fair = lock.CanScan(store) == nil
	scanning, err := lock.New(store, config)
	return clients{plain, scanning}, err
}

// inspect reads a lock with its queue, or without if the operator is not allowed to scan.
func (c clients) inspect(ctx context.Context, name string) (lock.Info, error) {
	info, err := c.scanning.Inspect(ctx, name)
	if errors.Is(err, lock.ErrRefused) {
		return c.Inspect(ctx, name)
	}
	return info, err
}

func operatorCommands() []*cobra.Command {
	o := &operator{}
	list := o.command(o.list, &cobra.Command{
		Use:     "list --backend NAME [flags]",
		Short:   "List the locks in a store, with their holders",
		Example: "  lockrun list --backend nats --prefix deploy.",
	})
	list.Flags().StringVar(&o.prefix, "prefix", "", "list only the locks whose names begin with this")
	inspect := o.command(o.inspect, &cobra.Command{
		Use:   "inspect --backend NAME --lock NAME [flags]",
		Short: "Show the holders, waiters and data of a lock",
		Long: `Inspect shows the holders, waiters and data of a lock. For a semaphore it also
lists the permits, each of which is a lock. It exits with 1 if there is no such
lock.`,
		Example: "  lockrun inspect --backend nats --lock nightly",
	})
	release := o.command(o.forceRelease, &cobra.Command{
		Use:   "force-release --backend NAME --lock NAME --holder ID [flags]",
		Short: "Remove a holder from a lock",
		Long: `Force-release removes a holder from a lock before its lease has ended. It does
not stop a holder that is alive, which goes on until its next renewal. The next
holder gets a higher token as usual. If an ID does not hold the lock, nothing is
removed, and the exit code is 1.

It also removes a writer that waits for readers, since that keeps others out
too. Inspect shows such a writer as the first waiter, with its ID.`,
		Example: "  lockrun force-release --backend nats --lock deploy --holder 5f0c41d2...",
	})
	release.Flags().StringArrayVar(&o.holders, "holder", nil,
		"`ID` of the holder, as inspect shows it; repeat it for several readers")
	prune := o.command(o.prune, &cobra.Command{
		Use:   "prune --backend NAME [flags]",
		Short: "Delete what dead clients left behind, and unused locks",
		Long: `Prune deletes the keys of waiters and readers that have died. To be sure of
that, it watches each key until it is renewed, or for its ttl.

With --first-token it also deletes each lock that is free, has no data, and has
a lesser token. Choose a number above all tokens that list shows, and give it to
every client as its first token BEFORE you prune. A pruned lock then starts
again at that number. A client without it would repeat old tokens.`,
		Example: "  lockrun prune --backend nats\n  lockrun prune --backend nats --prefix deploy. --first-token 1000000",
	})
	prune.Flags().StringVar(&o.prefix, "prefix", "", "prune only the locks whose names begin with this")
	prune.Flags().Uint64Var(&o.firstToken, "first-token", 0, "first token that all clients of these locks have")
	all := []*cobra.Command{list, inspect, release, prune}
	for _, cmd := range all {
		o.register(cmd, cmd != list && cmd != prune)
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
		// These commands grant no lock, so they need no safe store.
		settings := connect.Options{Existing: true, AllowUnsafe: true, TTL: defaultTTL, Logger: slog.New(slog.DiscardHandler)}
		store, closeStore, err := o.open(cmd.Context(), settings)
		if err != nil {
			return err
		}
		defer closeStore()
		client, err := newClients(store, lock.Config{TTL: defaultTTL, FirstToken: o.firstToken})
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

func (o *operator) list(ctx context.Context, client clients, out io.Writer) error {
	locks, err := o.readListed(ctx, client)
	if err != nil {
		return err
	}
	return o.print(out, locks, table(locks))
}

// readListed returns the views of the locks whose names begin with --prefix.
func (o *operator) readListed(ctx context.Context, client clients) ([]lockView, error) {
	names, err := client.List(ctx, o.prefix)
	if err != nil {
		return nil, err
	}
	return readAll(ctx, client, names)
}

// readAll returns the views of the named locks.
func readAll(ctx context.Context, client clients, names []string) ([]lockView, error) {
	locks := make([]lockView, len(names))
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(parallelReads)
	for i, name := range names {
		reads.Go(func() error {
			info, err := client.inspect(ctx, name)
			locks[i] = viewOf(info)
			if errors.Is(err, lock.ErrRefused) { // a foreign or forbidden key must not hide the others
				locks[i].Name = name
				locks[i].Error = err.Error()
				return nil
			}
			return err
		})
	}
	return locks, reads.Wait()
}

func (o *operator) inspect(ctx context.Context, client clients, out io.Writer) error {
	info, readErr := o.read(ctx, client)
	_, missing := errors.AsType[*exitError](readErr)
	if readErr != nil && !missing {
		return readErr
	}
	permits, err := o.otherPermits(ctx, client, missing)
	if err != nil {
		return err
	}
	if missing && len(permits) == 0 {
		return readErr
	}
	writer, err := client.waitingWriter(ctx, o.lock)
	if err != nil {
		return err
	}
	var first []waiterView
	if writer != nil { // even an expired one keeps others out, until they have watched it for its ttl
		first = []waiterView{{Owner: writer.Owner, Mode: writer.Mode, ID: writer.ID, Expired: expired(writer.HolderInfo)}}
		info.Queue = slices.DeleteFunc(info.Queue, func(w lock.WaiterInfo) bool { return w.ID == writer.ID })
	}
	view := viewOf(info)
	view.Waiters = slices.Insert(view.Waiters, 0, first...)
	if len(permits) > 0 {
		view.Permits = slices.Insert(permits, 0, viewOf(info))
	}
	return o.print(out, view, view.details())
}

// otherPermits returns the permits after the first that have been used under the lock's name, or none
// if the store cannot list them. A list may read the whole store, so it is spared a lock that exists and
// has no second permit.
func (o *operator) otherPermits(ctx context.Context, client clients, firstIsMissing bool) ([]lockView, error) {
	others := permitNames(o.lock, maxPermits)[1:]
	second, err := client.Inspect(ctx, others[0])
	var listed []string
	if err == nil && (firstIsMissing || second.Revision != "") {
		listed, err = client.List(ctx, o.lock+".")
	}
	if err != nil && !errors.Is(err, lock.ErrRefused) {
		return nil, err
	}
	return readAll(ctx, client, slices.DeleteFunc(others, func(name string) bool { return !slices.Contains(listed, name) }))
}

func (o *operator) prune(ctx context.Context, client clients, out io.Writer) error {
	locks, err := o.readListed(ctx, client)
	if err != nil {
		return err
	}
	var pruned atomic.Int64
	deletes, ctx := errgroup.WithContext(context.WithoutCancel(ctx)) // each request has a limit of its own
	deletes.SetLimit(parallelReads)
	for _, v := range locks {
		if v.Error != "" { // another program's key
			continue
		}
		deletes.Go(func() error {
			// This client has seen the keys of all the locks already, so their ttls run together.
			deleted, err := client.scanning.Prune(ctx, v.Name)
			if deleted {
				pruned.Add(1)
			}
			return err
		})
	}
	if err := deletes.Wait(); err != nil {
		return fmt.Errorf("after %d of %d locks were pruned: %w", pruned.Load(), len(locks), err)
	}
	text := fmt.Sprintf("Pruned %d of %s.\n", pruned.Load(), humanize.Counted(len(locks), "lock"))
	if o.firstToken == 0 {
		text = fmt.Sprintf("Checked %s, and removed any dead waiters and readers.\n", humanize.Counted(len(locks), "lock"))
	}
	return o.print(out, map[string]any{"locks": len(locks), "pruned": pruned.Load()}, text)
}

// read returns the record of the lock, which must exist.
func (o *operator) read(ctx context.Context, client clients) (lock.Info, error) {
	info, err := client.inspect(ctx, o.lock)
	if err == nil && info.Revision == "" {
		err = &exitError{exitNotFound, fmt.Errorf("there is no lock %q; lockrun list shows the names", o.lock)}
	}
	return info, err
}

// waitingWriter returns the writer that is in the lock's record and waits for readers, or nil.
func (c clients) waitingWriter(ctx context.Context, name string) (*lock.WaiterInfo, error) {
	info, err := c.Inspect(ctx, name) // reads no tickets, so the queue can have no other waiter
	if err != nil || len(info.Queue) == 0 {
		return nil, err
	}
	return &info.Queue[0], nil
}

// forceRelease goes by ID, because an owner may have acquired the lock again since the
// operator looked.
func (o *operator) forceRelease(ctx context.Context, client clients, out io.Writer) error {
	info, err := o.read(ctx, client)
	if err != nil {
		return err
	}
	writer, err := client.waitingWriter(ctx, o.lock)
	if err != nil {
		return err
	}
	if writer != nil && !slices.Contains(o.holders, writer.ID) {
		writer = nil
	}
	for _, id := range o.holders {
		holds := slices.ContainsFunc(info.Holders, func(h lock.HolderInfo) bool { return h.ID == id })
		if !holds && (writer == nil || writer.ID != id) {
			const text = "nothing was removed: %q is not the ID of a holder of lock %q, which is %s"
			return &exitError{exitNotFound, fmt.Errorf(text, id, o.lock, viewOf(info).state())}
		}
	}
	spared := func(h lock.HolderInfo) bool { return !slices.Contains(o.holders, h.ID) }
	info.Holders = slices.DeleteFunc(info.Holders, spared)
	// The writer goes first, or it could be granted the lock as soon as the readers are gone.
	if writer != nil {
		err = client.ForceRelease(ctx, lock.Info{Name: o.lock, Queue: []lock.WaiterInfo{*writer}})
	}
	if err == nil && info.Held() {
		err = client.ForceRelease(ctx, info)
	}
	if errors.Is(err, lock.ErrConflict) {
		return &exitError{exitNotFound, err}
	}
	if err != nil {
		return err
	}
	return o.printRemoved(out, info, writer)
}

// printRemoved reports that the holders in info are gone, and so is writer unless it is nil.
func (o *operator) printRemoved(out io.Writer, info lock.Info, writer *lock.WaiterInfo) error {
	removed := viewOf(info).Holders
	var text strings.Builder
	fmt.Fprintf(&text, "Removed from lock %q with token %d:\n", o.lock, info.Token)
	for _, h := range removed {
		text.WriteString(h.line("holder"))
	}
	if writer != nil {
		view := holderViewOf(writer.HolderInfo)
		removed = append(removed, view)
		text.WriteString(view.line("writer"))
		text.WriteString("A waiting writer that is alive starts to wait again.\n")
	}
	if info.Held() {
		text.WriteString("A holder that is alive goes on until its next renewal, also beside a new holder.\n")
		text.WriteString("Until then, only fencing tokens protect the resource.\n")
	}
	return o.print(out, map[string]any{"name": o.lock, "token": info.Token, "removed": removed}, text.String())
}
