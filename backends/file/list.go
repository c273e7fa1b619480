package file

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/lockproof/lockproof/lock"
)

var _ lock.Lister = (*Store)(nil)

// List returns the keys that begin with prefix. It reads every record in the
// directory, because the file name of a long key is truncated.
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
	if err := s.checkDir(); err != nil {
		return nil, err
	}
	files, err := fs.ReadDir(s.root.FS(), ".")
	if err != nil {
		return nil, notApplied(err)
	}
	var keys []string
	for _, file := range files {
		if !strings.HasSuffix(file.Name(), recordSuffix) {
			continue
		}
		if ctx.Err() != nil {
			return nil, canceled(ctx)
		}
		data, err := s.readFile(file.Name())
		if errors.Is(err, fs.ErrNotExist) {
			continue // deleted concurrently
		}
		if err != nil {
			return nil, notApplied(err)
		}
		key, _, err := decodeRecord(data)
		if err != nil {
			return nil, fmt.Errorf("%w: %s cannot be used: %w", lock.ErrRefused, s.join(file.Name()), err)
		}
		if strings.HasPrefix(key, prefix) {
			keys = append(keys, key)
		}
	}
	return keys, nil
}
