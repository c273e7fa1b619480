package redis

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

// Prefixes of the replies with which a server rejects a script before it writes. A
// proxy's own error replies prove nothing.
var (
	unavailableReplies = []string{
		"LOADING ", "BUSY ", "TRYAGAIN ", "CLUSTERDOWN ", "MASTERDOWN ", "MOVED ", "ASK ",
		"READONLY ",   // a replica
		"NOREPLICAS ", // min-replicas-to-write
		"MISCONF ",    // persistence is failing
		"OOM ",        // maxmemory is reached
		"ERR max number of clients reached",
	}
	refusedReplies = []string{"NOAUTH ", "NOPERM ", "WRONGPASS ", "WRONGTYPE ", "ERR unknown command"}
)

// classify wraps err in its class if it is definite.
func classify(ctx context.Context, err error) error {
	outcome.AwaitDeadline(ctx)
	return outcome.Classify(ctx, err, !unsent(err), errorClass(err))
}

// unsent reports whether the client failed before sending anything, because it
// could not get or dial a connection.
func unsent(err error) bool {
	return errors.Is(err, redis.ErrPoolTimeout) || errors.Is(err, redis.ErrPoolExhausted) ||
		errors.Is(err, redis.ErrClosed) || outcome.IsDialError(err)
}

// errorClass returns the class of a reply that proves that nothing was written, or
// nil.
func errorClass(err error) error {
	var resp redis.Error
	if !errors.As(err, &resp) {
		return nil
	}
	begins := func(prefix string) bool { return strings.HasPrefix(resp.Error(), prefix) }
	switch {
	case slices.ContainsFunc(unavailableReplies, begins):
		return lock.ErrUnavailable
	case slices.ContainsFunc(refusedReplies, begins):
		return lock.ErrRefused
	}
	return nil
}
