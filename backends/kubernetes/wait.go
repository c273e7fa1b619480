package kubernetes

import (
	"context"
	"errors"

	"github.com/lockproof/lockproof/backends/internal/watch"
	"github.com/lockproof/lockproof/lock"
)

// Wait blocks until key's revision differs from after and returns a record that was
// current during the call, or [lock.ErrNotFound] if after is not empty and the
// record does not exist. If ctx is done first, it returns the context's cause.
//
// All waits of a Store share one list and watch. If the connection breaks or the
// missed versions have expired (status 410), the Store lists again, and waits
// continue or return what changed in between. An unresponsive watch is detected
// within 8 seconds. Wait fails with [lock.ErrRefused] if list or watch is
// forbidden, and after Close.
func (s *Store) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	err := checkKey(key)
	if err == nil && after != "" {
		err = s.layout.checkRevision(after)
	}
	var record lock.Record
	if err == nil {
		record, err = s.wait(ctx, key, after)
	}
	if err != nil {
		return lock.Record{}, s.opError("wait", key, err)
	}
	return record, nil
}

func (s *Store) wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	o, err := s.watch.Wait(ctx, watch.Wait[*object]{
		Key:   s.layout.nameFor(key),
		After: after,
		Differs: func(o *object) bool {
			record, err := s.layout.read(o, key)
			return endsWait(record, err, after)
		},
		Read: func(ctx context.Context) (*object, error) { return s.layout.fetch(ctx, key) },
	})
	if err != nil {
		return lock.Record{}, err
	}
	s.layout.remember(key, o)
	return s.layout.read(o, key)
}

// endsWait reports whether the result of a read ends a wait for a change from
// after.
func endsWait(record lock.Record, err error, after lock.Revision) bool {
	if errors.Is(err, lock.ErrNotFound) {
		return after != ""
	}
	return err != nil || record.Revision != after
}
