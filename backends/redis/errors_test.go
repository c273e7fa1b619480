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

// errorReply is an error reply from the server.
type errorReply string

func (a errorReply) Error() string { return string(a) }
func (errorReply) RedisError()     {}

func TestErrorsAreClassified(t *testing.T) {
	for _, c := range []struct {
		err  error
		want error // nil: indefinite
	}{
		{errorReply("OOM command not allowed when used memory > 'maxmemory'."), lock.ErrUnavailable},
		{errorReply("READONLY You can't write against a read only replica."), lock.ErrUnavailable},
		{errorReply("LOADING Redis is loading the dataset in memory"), lock.ErrUnavailable},
		{errorReply("MOVED 1 127.0.0.1:7000"), lock.ErrUnavailable},
		{errorReply("NOPERM this user has no permissions to run the 'evalsha' command"), lock.ErrRefused},
		{errorReply("WRONGTYPE Operation against a key holding the wrong kind of value"), lock.ErrRefused},
		{errorReply("ERR something else"), nil},
		{errorReply("upstream failure"), nil}, // from a proxy, which may have forwarded the command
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
