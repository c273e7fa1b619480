//go:build sdk

package redis

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/lock"
)

// replyError is an error reply from the server.
type replyError string

func (a replyError) Error() string { return string(a) }
func (replyError) RedisError()     {}

func TestErrorsAreClassified(t *testing.T) {
	for _, c := range []struct {
		err  error
		want error // nil: indefinite
	}{
		{replyError("OOM command not allowed when used memory > 'maxmemory'."), lock.ErrUnavailable},
		{replyError("READONLY You can't write against a read only replica."), lock.ErrUnavailable},
		{replyError("LOADING Redis is loading the dataset in memory"), lock.ErrUnavailable},
		{replyError("MOVED 1 127.0.0.1:7000"), lock.ErrUnavailable},
		{replyError("NOPERM this user has no permissions to run the 'evalsha' command"), lock.ErrRefused},
		{replyError("WRONGTYPE Operation against a key holding the wrong kind of value"), lock.ErrRefused},
		{replyError("ERR something else"), nil},
		{replyError("upstream failure"), nil}, // from a proxy, which may have forwarded the command
		{redis.ErrPoolTimeout, lock.ErrUnavailable},
		{redis.ErrClosed, lock.ErrUnavailable},
		{&net.OpError{Op: "dial", Err: io.EOF}, lock.ErrUnavailable},
		{&net.OpError{Op: "read", Err: io.EOF}, nil},
		{io.EOF, nil},
		{context.Canceled, nil},
	} {
		got := classify(t.Context(), c.err)
		if lock.Definite(got) != (c.want != nil) || c.want != nil && !errors.Is(got, c.want) {
			t.Errorf("%v: got %v, want %v", c.err, got, c.want)
		}
	}
}

// An errgroup cancels its context with the first error as the cause.
func TestCancelCauseIsNotWrapped(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(lock.ErrRefused)
	if err := classify(ctx, io.EOF); lock.Definite(err) {
		t.Error(err)
	}
}
