package redis

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

var _ lock.Lister = (*Store)(nil)

// scanCount is the COUNT argument of SCAN.
const scanCount = 1000

// List returns the keys that begin with prefix. It scans the server's whole
// keyspace, 1000 keys at a time, on every master of a cluster.
func (s *Store) List(ctx context.Context, prefix string) ([]string, error) {
	if err := outcome.CheckContext(ctx); err != nil {
		return nil, fmt.Errorf("redis: list: %w", err)
	}
	type reply struct {
		keys []string
		err  error
	}
	done := make(chan reply, 1)
	go func() { // exits when the client returns, which may be after ctx is done
		keys, err := s.scan(ctx, prefix)
		done <- reply{keys, err}
	}()
	select {
	case r := <-done:
		if r.err != nil {
			return nil, fmt.Errorf("redis: list: %w", classify(ctx, r.err))
		}
		return r.keys, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("redis: list: %w", outcome.CheckContext(ctx))
	}
}

func (s *Store) scan(ctx context.Context, prefix string) ([]string, error) {
	var mu sync.Mutex
	found := map[string]bool{} // SCAN may return a key twice
	node := func(ctx context.Context, master *redis.Client) error {
		names := master.ScanType(ctx, 0, globEscaper.Replace(s.prefix+prefix)+"*", scanCount, "hash").Iterator()
		for names.Next(ctx) {
			mu.Lock()
			found[strings.TrimPrefix(names.Val(), s.prefix)] = true
			mu.Unlock()
		}
		return names.Err()
	}
	var err error
	switch client := s.client.(type) {
	case *redis.ClusterClient:
		err = client.ForEachMaster(ctx, node)
	case *redis.Client:
		err = node(ctx, client)
	}
	return slices.Collect(maps.Keys(found)), err
}

// globEscaper escapes the special characters of a glob pattern.
var globEscaper = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`)
