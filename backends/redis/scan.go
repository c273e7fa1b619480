package redis

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/backends/internal/version"
	"github.com/lockproof/lockproof/lock"
)

// Prefixes of the fields in the hash of a directory. The rest of a field's name is the part of
// the key after its last slash.
const (
	revisionField = "revision:"
	valueField    = "value:"
)

// Scan returns a snapshot of the master's records in dir, which must end in a slash. It
// reads one hash.
func (s *Store) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	records, err := s.scan(ctx, dir)
	return place.Scanned(dir, records, err)
}

func (s *Store) scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	if err := outcome.CheckDir(dir, maxKey); err != nil {
		return nil, err
	}
	resp, err := s.run(ctx, getAll, dir)
	if err != nil {
		return nil, err
	}
	pairs, ok := resp.([]any)
	if !ok || len(pairs)%2 != 0 {
		return nil, fmt.Errorf("malformed reply: %v", resp)
	}
	fields := make(map[string]string, len(pairs)/2)
	for pair := range slices.Chunk(pairs, 2) {
		field, _ := pair[0].(string)
		fields[field], _ = pair[1].(string)
	}
	return recordsOf(dir, fields)
}

// recordsOf returns the records in the hash of dir, which must have no other fields.
func recordsOf(dir string, fields map[string]string) (map[string]lock.Record, error) {
	records := make(map[string]lock.Record, len(fields)/2)
	for field, revision := range fields {
		name, ok := strings.CutPrefix(field, revisionField)
		if !ok {
			continue
		}
		value, ok := fields[valueField+name]
		if _, err := version.Parse(revision); err != nil || !ok {
			return nil, errForeign
		}
		records[dir+name] = lock.Record{Value: []byte(value), Revision: lock.Revision(revision)}
	}
	if 2*len(records) != len(fields) {
		return nil, errForeign
	}
	return records, nil
}

// CanScan returns nil.
func (s *Store) CanScan() error { return nil }

// scanCount is the COUNT argument of SCAN and HSCAN.
const scanCount = 1000

// List returns the keys that begin with prefix. It scans the server's whole
// keyspace, 1000 keys at a time, on every master of a cluster.
func (s *Store) List(ctx context.Context, prefix string) ([]string, error) {
	if err := outcome.CheckContext(ctx); err != nil {
		return nil, fmt.Errorf("redis: list: %w", err)
	}
	keys, err := outcome.UntilDone(ctx, func() ([]string, error) { return s.list(ctx, prefix) })
	if err != nil {
		return nil, fmt.Errorf("redis: list: %w", cmp.Or(outcome.CheckContext(ctx), classify(ctx, err)))
	}
	return keys, nil
}

func (s *Store) list(ctx context.Context, prefix string) ([]string, error) {
	found := make(map[string]bool) // SCAN and HSCAN may return a name twice
	hashes, err := s.listHashes(ctx, prefix)
	if err != nil {
		return nil, err
	}
	// The prefix may end inside a directory: the hash "a/" does not begin with "a/b", but
	// its key "a/bc" does.
	if dir := outcome.DirOf(prefix); dir != "" {
		hashes[dir] = true
	}
	for name := range hashes {
		switch outcome.DirOf(name) {
		case "": // the hash of a single key
			found[name] = true
		case name: // the hash of a directory
			if err := s.listDir(ctx, name, prefix, found); err != nil {
				return nil, err
			}
		}
	}
	return slices.Collect(maps.Keys(found)), nil
}

// listHashes returns the names of the hashes that begin with prefix, without the Store's prefix.
func (s *Store) listHashes(ctx context.Context, prefix string) (map[string]bool, error) {
	var mu sync.Mutex
	found := make(map[string]bool)
	err := s.forEachMaster(ctx, func(ctx context.Context, master *redis.Client) error {
		names := master.ScanType(ctx, 0, globEscaper.Replace(s.prefix+prefix)+"*", scanCount, "hash").Iterator()
		for name := range names.Vals(ctx) {
			mu.Lock()
			found[strings.TrimPrefix(name, s.prefix)] = true
			mu.Unlock()
		}
		return names.Err()
	})
	return found, err
}

// listDir adds the keys in dir that begin with prefix to found.
func (s *Store) listDir(ctx context.Context, dir, prefix string, found map[string]bool) error {
	var master redis.Cmdable = s.client
	if cluster, ok := s.client.(*redis.ClusterClient); ok { // it may send reads to a replica
		var err error
		if master, err = cluster.MasterForKey(ctx, s.prefix+dir); err != nil {
			return err
		}
	}
	pairs := master.HScan(ctx, s.prefix+dir, 0, revisionField+"*", scanCount).Iterator()
	isField := true // each field is followed by its value
	for item := range pairs.Vals(ctx) {
		if key := dir + strings.TrimPrefix(item, revisionField); isField && strings.HasPrefix(key, prefix) {
			found[key] = true
		}
		isField = !isField
	}
	return pairs.Err()
}

// globEscaper escapes the special characters of a glob pattern.
var globEscaper = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`)
