package nats

import (
	"bytes"
	"context"

	"github.com/lockproof/lockproof/backends/internal/watch"
	"github.com/lockproof/lockproof/lock"
)

// maxKeyConsumers limits the single-key consumers of a Store. Each has a heartbeat
// every second, so at some point it is cheaper to receive every write. The number
// is a guess and affects only load.
const maxKeyConsumers = 64

// Wait blocks until key's revision differs from after and returns a record that was
// current during the call, or [lock.ErrNotFound] if after is not empty and the key
// does not exist. If ctx is done first, it returns the context's cause.
//
// All waits for one key share a server-side consumer of that key; beyond 64 keys,
// they share one consumer of the whole bucket. If the connection breaks, or the
// consumer is lost or skips a message, its waits fail with [lock.ErrUnavailable];
// the caller should then read the record and wait again. A lost consumer is
// detected within 2.5 seconds. A wait reads the key after 5 seconds without a
// message, in case the server did not send a change. After Close, waits fail with
// [lock.ErrRefused].
func (s *Store) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	e, err := s.wait(ctx, key, after)
	if err == nil && e.deleted {
		err = lock.ErrNotFound
	}
	if err != nil {
		return lock.Record{}, s.opError("wait", key, err)
	}
	record := e.record()
	record.Value = bytes.Clone(record.Value) // other waits return the same entry
	return record, nil
}

func (s *Store) wait(ctx context.Context, key string, after lock.Revision) (entry, error) {
	name, err := s.prepare(ctx, key)
	if err != nil {
		return entry{}, err
	}
	if after != "" {
		if _, err := parseRevision(after); err != nil {
			return entry{}, err
		}
	}
	return s.watch.Wait(ctx, watch.Wait[entry]{
		Key:     name,
		After:   after,
		Differs: func(e entry) bool { return e.revision() != after },
		Read:    func(ctx context.Context) (entry, error) { return s.last(ctx, name) },
		Newer:   func(e, than entry) bool { return e.sequence > than.sequence },
	})
}
