package nats

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/lock"
)

// limits are the most bytes and messages that a bucket may hold. Only a positive number is a limit.
type limits struct{ bytes, messages int64 }

func limitsOf(c jetstream.StreamConfig) limits { return limits{c.MaxBytes, c.MaxMsgs} }

func (l limits) any() bool { return l.bytes > 0 || l.messages > 0 }

// checkRoom returns a definite error if name must not be created, because the bucket is half full.
//
// The other half is for the records that exist. A cluster counts each write in flight on top of the
// version that it replaces, so a bucket that new keys had filled would reject every renewal.
func (s *Store) checkRoom(ctx context.Context, name string) error {
	if !s.limited {
		return nil
	}
	info, err := s.info(ctx, "")
	if err != nil {
		return notSent(err)
	}
	full := limitsOf(info.Config).check(info.State)
	if full == nil {
		return nil
	}
	switch e, err := s.last(ctx, name); {
	case err != nil:
		return notSent(err)
	case !e.deleted:
		return fmt.Errorf("%w (the last sequence is %d)", &lock.ConflictError{}, e.sequence)
	}
	return fmt.Errorf("%w: the bucket is too full for a new key: %w, and half of that is kept for renewals; "+
		"raise the limit with `nats stream edit %s`", lock.ErrRefused, full, s.stream)
}

// check returns an error if a stream has used half of a limit.
func (l limits) check(state jetstream.StreamState) error {
	switch {
	case l.bytes > 0 && 2*state.Bytes >= uint64(l.bytes):
		return fmt.Errorf("it has %d bytes, of at most %d (max_bytes)", state.Bytes, l.bytes)
	case l.messages > 0 && 2*state.Msgs >= uint64(l.messages):
		return fmt.Errorf("it has %d messages, of at most %d (max_msgs)", state.Msgs, l.messages)
	}
	return nil
}

// notSent returns the error for a write that was given up because a read failed.
func notSent(err error) error {
	if errors.Is(err, lock.ErrRefused) {
		return err
	}
	return fmt.Errorf("%w: could not read how full the bucket is: %w", lock.ErrUnavailable, err)
}
