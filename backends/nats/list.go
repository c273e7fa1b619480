package nats

import (
	"context"
	"fmt"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

var _ lock.Lister = (*Store)(nil)

// List returns the keys that begin with prefix. The server sends the names of all keys in the
// bucket.
func (s *Store) List(ctx context.Context, prefix string) ([]string, error) {
	names, err := s.names(ctx)
	if err != nil {
		return nil, fmt.Errorf("nats: bucket %q: list: %w", s.bucket, err)
	}
	var keys []string
	for name := range names {
		if key, ok := decodeKey(name); ok && strings.HasPrefix(key, prefix) {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// names returns the encoded keys of the bucket. In a cluster they may come from a
// lagging replica, so names reads until it has seen the message that was the
// leader's last at the start.
func (s *Store) names(ctx context.Context) (map[string]bool, error) {
	if err := outcome.CheckContext(ctx); err != nil {
		return nil, err
	}
	if err := s.status.check(ctx); err != nil {
		return nil, err
	}
	newest, err := s.last(ctx, ">")
	if err != nil || newest.sequence == 0 {
		return nil, err
	}
	bucket, err := s.js.KeyValue(ctx, s.bucket)
	if err != nil {
		return nil, readError(ctx, err)
	}
	watcher, err := bucket.WatchAll(ctx, jetstream.MetaOnly())
	if err != nil {
		return nil, readError(ctx, err)
	}
	defer watcher.Stop() //nolint:errcheck // it fails if the connection was closed, and then nothing is left to stop
	names, ended, complete := map[string]bool{}, false, false
	for !ended || !complete {
		select {
		case entry, open := <-watcher.Updates():
			switch {
			case !open:
				return nil, fmt.Errorf("%w: the key listing ended early", lock.ErrUnavailable)
			case entry == nil: // end of the initial values
				ended = true
				continue
			case entry.Operation() == jetstream.KeyValuePut:
				names[entry.Key()] = true
			default:
				delete(names, entry.Key())
			}
			complete = complete || entry.Revision() >= newest.sequence
		case <-ctx.Done():
			return nil, outcome.CheckContext(ctx)
		}
	}
	return names, nil
}
