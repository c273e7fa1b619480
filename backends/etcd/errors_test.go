//go:build sdk

package etcd

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockproof/lockproof/lock"
)

func TestErrorsAreClassified(t *testing.T) {
	indefinite := error(nil)
	for _, c := range []struct {
		err, want error
	}{
		{rpctypes.ErrGRPCRequestTooLarge, lock.ErrRefused},
		{rpctypes.ErrGRPCPermissionDenied, lock.ErrRefused},
		{rpctypes.ErrGRPCUserEmpty, lock.ErrRefused},
		{rpctypes.ErrGRPCInvalidAuthToken, lock.ErrRefused},
		{rpctypes.ErrGRPCNotSupportedForLearner, lock.ErrRefused},
		{rpctypes.ErrGRPCRequestTooManyRequests, lock.ErrUnavailable},
		{rpctypes.ErrGRPCNoLeader, lock.ErrUnavailable},
		{status.Error(codes.Unavailable, "error reading from server: EOF"), indefinite},
		{rpctypes.ErrGRPCNoSpace, indefinite}, // it may have been applied
		{rpctypes.ErrGRPCTimeout, indefinite},
		{rpctypes.ErrGRPCTimeoutDueToLeaderFail, indefinite},
		{rpctypes.ErrGRPCLeaderChanged, indefinite},
		{rpctypes.ErrGRPCStopped, indefinite},
		{context.DeadlineExceeded, indefinite},
	} {
		// The client library returns some errors unchanged and converts others.
		for _, err := range []error{c.err, rpctypes.Error(c.err)} {
			got := classify(t.Context(), err)
			if lock.Definite(got) != (c.want != indefinite) || c.want != indefinite && !errors.Is(got, c.want) {
				t.Errorf("%v: got %v, want %v", err, got, c.want)
			}
		}
	}
}

// An errgroup cancels its context with the first error as the cause.
func TestCancelCauseIsNotWrapped(t *testing.T) {
	for _, class := range []error{lock.ErrConflict, lock.ErrNotFound, lock.ErrUnavailable, lock.ErrRefused} {
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(fmt.Errorf("another request: %w", class))
		if err := classify(ctx, context.Canceled); lock.Definite(err) || !errors.Is(err, context.Canceled) {
			t.Errorf("cause %v: got %v", class, err)
		}
	}
}
