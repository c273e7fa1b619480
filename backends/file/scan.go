package file

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

// Scan returns the records in dir, which must end in a slash. It reads the directory's
// index and then each record, and takes no lock.
func (s *Store) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	records, err := s.scan(ctx, dir)
	return s.place.Scanned(dir, records, err)
}

func (s *Store) scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	if err := outcome.CheckDir(dir, maxKey); err != nil {
		return nil, err
	}
	if err := s.beginCall(ctx, dir); err != nil {
		return nil, err
	}
	defer s.running.Done()
	return untilDone(ctx, s, func() (map[string]lock.Record, error) {
		records := make(map[string]lock.Record)
		err := s.readListed(ctx, indexName(dir), func(key string, record lock.Record) { records[key] = record })
		return records, err
	})
}

// CanScan returns nil.
func (s *Store) CanScan() error { return nil }

// List returns the keys that begin with prefix. It reads every record in the
// directory, because the file name of a long key is truncated.
//
// It takes no lock. It relies on the file system to list a name even while a rename replaces
// the file, as ext4 does; otherwise it may miss a key that is being updated.
func (s *Store) List(ctx context.Context, prefix string) ([]string, error) {
	keys, err := s.list(ctx, prefix)
	if err != nil {
		return nil, fmt.Errorf("file: %s: list: %w", s.path, err)
	}
	return keys, nil
}

func (s *Store) list(ctx context.Context, prefix string) ([]string, error) {
	if err := s.begin(); err != nil {
		return nil, err
	}
	defer s.running.Done()
	return untilDone(ctx, s, func() ([]string, error) {
		var keys []string
		err := s.readListed(ctx, ".", func(key string, _ lock.Record) {
			if strings.HasPrefix(key, prefix) {
				keys = append(keys, key)
			}
		})
		return keys, err
	})
}

// readListed calls visit for each record whose name is in listing, which is an index or
// the store's directory. Errors are definite.
func (s *Store) readListed(ctx context.Context, listing string, visit func(key string, record lock.Record)) error {
	if err := s.checkDir(); err != nil {
		return err
	}
	if err := s.at(stepRead); err != nil {
		return notApplied(err)
	}
	files, err := fs.ReadDir(s.root.FS(), listing)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // an index without entries is removed
		return notApplied(err)
	}
	for _, file := range files {
		if !strings.HasSuffix(file.Name(), recordSuffix) {
			continue
		}
		if ctx.Err() != nil {
			return outcome.CheckContext(ctx)
		}
		data, err := s.readFile(file.Name())
		if errors.Is(err, fs.ErrNotExist) {
			continue // it is being created, or was deleted
		}
		if err != nil {
			return notApplied(err)
		}
		key, record, err := decodeRecord(data)
		if err == nil && fileName(key) != file.Name() {
			err = fmt.Errorf("it holds the key %.200q", key)
		}
		if err != nil {
			return fmt.Errorf("%w: %s cannot be used: %w", lock.ErrRefused, s.join(file.Name()), err)
		}
		visit(key, record)
	}
	return nil
}
