package mongodb

import (
	"context"
	"errors"

	"github.com/lockproof/lockproof/backends/internal/version"
	"github.com/lockproof/lockproof/lock"
)

// Wait blocks until key's revision differs from after and returns a record that was
// current during the call, or [lock.ErrNotFound] if after is not empty and the key
// does not exist. If ctx is done first, it returns the context's cause.
//
// All waits of a Store share one change stream of the collection, which the driver
// resumes after an interruption. If that fails or the server stops responding, all
// waits fail with [lock.ErrUnavailable]; the caller should then read the record and
// wait again. After Close, waits fail with [lock.ErrRefused].
//
// Without change streams, Wait polls ten times a second and the Store does not
// declare Watch.
func (s *Store) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	v, err := s.wait(ctx, key, after)
	if err == nil && !v.Exists() {
		err = lock.ErrNotFound
	}
	if err != nil {
		return lock.Record{}, s.opError("wait", key, err)
	}
	return v.Record(), nil
}

func (s *Store) wait(ctx context.Context, key string, after lock.Revision) (version.Version, error) {
	if err := checkKey(key); err != nil {
		return version.Version{}, err
	}
	return version.Wait(ctx, s.watch, key, after, func(ctx context.Context) (version.Version, error) { return s.current(ctx, key) })
}

// current reads the document. It returns the zero Version if there is none.
func (s *Store) current(ctx context.Context, key string) (version.Version, error) {
	v, err := s.read(ctx, key)
	if errors.Is(err, lock.ErrNotFound) {
		return version.Version{}, nil
	}
	return v, err
}
