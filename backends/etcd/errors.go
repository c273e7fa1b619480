package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/connectivity"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

// refusedErrors are permanent errors that a server returns before it proposes a
// request, or that every member returns instead of applying it (server v3.7.3).
var refusedErrors = []error{
	rpctypes.ErrRequestTooLarge,                            // v3_server.go, processInternalRaftRequestOnce
	rpctypes.Error(rpctypes.ErrGRPCNotSupportedForLearner), // api/v3rpc/interceptor.go
	rpctypes.ErrUserEmpty, rpctypes.ErrInvalidAuthToken, rpctypes.ErrAuthFailed,
	rpctypes.ErrPermissionDenied, // apply/auth.go, Txn
}

// unavailableErrors are the transient errors of that kind.
var unavailableErrors = []error{
	rpctypes.ErrTooManyRequests, // v3_server.go, processInternalRaftRequestOnce
	rpctypes.ErrNoLeader,        // api/v3rpc/interceptor.go, for a request that requires one
}

var errNotConnected = fmt.Errorf("%w: there is no connection to etcd", lock.ErrUnavailable)

// checkConnected returns nil if a request may be sent. The client library queues
// requests until it has a connection, and its errors do not say whether it got one.
// It also resets gRPC's reconnect backoff, which can reach two minutes and would
// outlast any lease.
func (s *Store) checkConnected(ctx context.Context) error {
	if err := outcome.CheckContext(ctx); err != nil {
		return err
	}
	conn := s.client.ActiveConnection()
	if conn == nil || conn.GetState() != connectivity.TransientFailure {
		return nil
	}
	conn.ResetConnectBackoff()
	return errNotConnected
}

// classify wraps err in its class if it is definite.
//
// All timeouts, "server stopped" and "leader changed" are indefinite, because they
// can follow the proposal. So is "database space exceeded": if the quota is reached
// between proposal and apply, the server applies the write and still returns that
// error (apply/quota.go, Txn).
func classify(ctx context.Context, err error) error {
	outcome.AwaitDeadline(ctx)
	if errors.Is(rpctypes.Error(err), rpctypes.ErrNoSpace) {
		err = fmt.Errorf("%w; %s", err, remedyFull)
	}
	return outcome.Classify(ctx, err, true, errorClass(err))
}

func errorClass(err error) error {
	is := func(resp error) bool { return errors.Is(rpctypes.Error(err), resp) }
	switch {
	case slices.ContainsFunc(refusedErrors, is):
		return lock.ErrRefused
	case slices.ContainsFunc(unavailableErrors, is):
		return lock.ErrUnavailable
	}
	return nil
}
