package backendtest_test

import (
	"context"
	"strings"
	"sync"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// listsDeleted lists every key that ever existed.
type listsDeleted struct {
	*memory.Store
	mu   sync.Mutex
	keys []string
}

func (s *listsDeleted) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old == "" {
		s.keys = append(s.keys, key)
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

func (s *listsDeleted) List(_ context.Context, prefix string) ([]string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var keys []string
	for _, key := range s.keys {
		if strings.HasPrefix(key, prefix) {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// onePage lists only the first page of keys.
type onePage struct{ *memory.Store }

func (s onePage) List(ctx context.Context, prefix string) ([]string, error) {
	keys, err := s.Store.List(ctx, prefix)
	return keys[:min(len(keys), 100)], err
}
