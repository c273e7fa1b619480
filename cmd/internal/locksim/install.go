package locksim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/servers/local"
)

// install installs the missing servers of the backends, and continues after a failure. A server that
// cannot be installed on this host is a failure only if named is set.
func install(ctx context.Context, kinds []backend.Kind, named bool, progress io.Writer) error {
	var failures []error
	for _, server := range lookup.Servers() {
		if !slices.ContainsFunc(kinds, func(k backend.Kind) bool { return k.Server == server.Name }) {
			continue
		}
		_, err := server.Source(ctx)
		if err != nil && server.Install != nil {
			stage := cli.StatusOf(ctx).Begin("installing", cli.Progress{What: server.Name})
			err = server.Install(ctx, func(line string) { fmt.Fprintf(progress, "%-12s %s\n", server.Name, line) })
			stage.End()
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		unavailable := local.IsMissing(err) && (server.Install == nil || server.Optional)
		if named || !unavailable {
			failures = append(failures, err)
		}
	}
	return errors.Join(failures...)
}
