package locksim

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/testbed/servers"
)

func serversCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "servers",
		Short:   "Install the servers that backends need",
		Example: "  locksim servers get dynamodb",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return fmt.Errorf("unknown command %q; available: get", args[0])
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(&cobra.Command{
		Use:   "get [NAME...]",
		Short: "Download or build missing servers, pinned and verified",
		Long: `Get installs the named servers, or every server that it can. Servers that are
already installed are left alone. Everything goes into the folder lockproof in
the user's cache directory.`,
		Example: `  locksim servers get
  locksim servers get dynamodb redis`,
		RunE: getServers,
	})
	return cmd
}

// getServers installs each server, continuing after a failure.
func getServers(cmd *cobra.Command, names []string) error {
	kinds := servers.Kinds()
	if len(names) > 0 {
		kinds = nil
		for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
			k, err := servers.FindKind(name)
			if err != nil {
				return err
			}
			kinds = append(kinds, k)
		}
	}
	var failures []error
	for _, k := range kinds {
		line := func(text string) { fmt.Fprintf(cmd.OutOrStdout(), "%-12s %s\n", k.Name, text) }
		if cmd.Context().Err() != nil {
			return cmd.Context().Err()
		}
		err := getServer(cmd, k, len(names) > 0, line)
		if err != nil && cmd.Context().Err() != nil {
			line("interrupted")
			return cmd.Context().Err()
		}
		if err != nil {
			line("failed: " + errorLine(err))
			failures = append(failures, fmt.Errorf("%s: %w", k.Name, err))
		}
	}
	if len(failures) > 0 {
		return fmt.Errorf("could not install %d of %d servers: %w", len(failures), len(kinds), errors.Join(failures...))
	}
	return nil
}

// getServer installs one server. An unavailable server is an error only if it was requested by name.
func getServer(cmd *cobra.Command, k servers.Kind, byName bool, line func(string)) error {
	source, err := k.Source(cmd.Context())
	if err == nil {
		line("found: " + source)
		return nil
	}
	if k.Get == nil {
		if byName {
			return err
		}
		line("cannot be downloaded: " + errorLine(err))
		return nil
	}
	if err := k.Get(cmd.Context(), line); err != nil {
		if missing := (*servers.MissingError)(nil); k.Optional && !byName && errors.As(err, &missing) {
			line("unavailable: " + missing.Detail + "; " + missing.Remedy)
			return nil
		}
		return err
	}
	if source, err = k.Source(cmd.Context()); err != nil {
		return err
	}
	line("installed: " + source)
	return nil
}
