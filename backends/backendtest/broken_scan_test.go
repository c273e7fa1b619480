package backendtest_test

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/lockproof/lockproof/backends/backendtest"
	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

type records = map[string]lock.Record

// scanBugs are the stores whose Scan is broken.
var scanBugs = []bug{
	{"Scan adds a missing slash", "scan-refused", scansWith(func(ctx context.Context, s *memory.Store, dir string) (records, error) {
		return s.Scan(ctx, strings.TrimSuffix(dir, "/")+"/")
	})},
	{"scans although CanScan fails", "scan-refused", func() lock.Store { return cannotScan{memory.New()} }},
	{"Scan returns base names", "scan-returns-records", editsScan(func(got records, key string) {
		got[path.Base(key)] = got[key]
		delete(got, key)
	})},
	{"Scan takes an empty value for a deletion", "scan-returns-records", editsScan(func(got records, key string) {
		if len(got[key].Value) == 0 {
			delete(got, key)
		}
	})},
	{"Scan returns deleted keys", "scan-returns-records", func() lock.Store { return &scansDeleted{Store: memory.New()} }},
	{"Scan includes subdirectories", "scan-omits-other-directories", scansMatches(strings.HasPrefix)},
	{"Scan includes siblings", "scan-omits-other-directories", scansMatches(func(key, dir string) bool {
		return strings.HasPrefix(key, strings.TrimSuffix(dir, "/")) && strings.Count(key, "/") == strings.Count(dir, "/")
	})},
	{"Scan takes the directory for a pattern", "scan-odd-names", scansMatches(func(key, dir string) bool {
		matches, _ := path.Match(dir+"*", key)
		return matches
	})},
	{"Scan ends its range too early", "scan-odd-names", editsScan(func(got records, key string) {
		if path.Base(key) > "\x7f" {
			delete(got, key)
		}
	})},
	{"Scan reads one page", "scan-many-keys", editsScan(func(got records, key string) {
		if len(got) > 100 {
			delete(got, key)
		}
	})},
	{"Scan has revisions of its own", "scan-revisions-work", editsScan(func(got records, key string) {
		got[key] = lock.Record{Value: got[key].Value, Revision: "0" + got[key].Revision}
	})},
	{"Scan misses keys that were updated", "scan-during-writes", editsScan(func(got records, key string) {
		if string(got[key].Value) == "2" {
			delete(got, key)
		}
	})},
	{"Scan returns deleted keys", "scan-during-writes", func() lock.Store { return &scansDeleted{Store: memory.New()} }},
	{"Scan lags", "scan-during-writes", func() lock.Store { return &staleScans{Store: memory.New()} }},
	{"Scan ignores a canceled context", "scan-canceled-context", scansWith(func(ctx context.Context, s *memory.Store, dir string) (records, error) {
		return s.Scan(context.WithoutCancel(ctx), dir)
	})},
	{"Scan returns the context cause unchanged", "scan-canceled-context", scansWith(func(ctx context.Context, _ *memory.Store, _ string) (records, error) {
		return nil, context.Cause(ctx)
	})},
}

// otherScan is a store with a replacement for Scan.
type otherScan struct {
	*memory.Store
	scan func(ctx context.Context, s *memory.Store, dir string) (records, error)
}

func (s otherScan) Scan(ctx context.Context, dir string) (records, error) {
	return s.scan(ctx, s.Store, dir)
}

func scansWith(scan func(context.Context, *memory.Store, string) (records, error)) func() lock.Store {
	return func() lock.Store { return otherScan{memory.New(), scan} }
}

// editsScan opens a store that calls edit for each key in the result of a scan.
func editsScan(edit func(got records, key string)) func() lock.Store {
	return scansWith(func(ctx context.Context, s *memory.Store, dir string) (records, error) {
		got, err := s.Scan(ctx, dir)
		for _, key := range slices.Sorted(maps.Keys(got)) {
			edit(got, key)
		}
		return got, err
	})
}

// scansMatches opens a store whose Scan returns the keys that match.
func scansMatches(matches func(key, dir string) bool) func() lock.Store {
	return scansWith(func(ctx context.Context, s *memory.Store, dir string) (records, error) {
		got := records{}
		keys, err := s.List(ctx, "")
		for _, key := range keys {
			if record, err := s.Get(ctx, key); err == nil && matches(key, dir) {
				got[key] = record
			}
		}
		return got, err
	})
}

// scansDeleted returns the last versions of deleted keys too.
type scansDeleted struct {
	*memory.Store
	deleted sync.Map
}

func (s *scansDeleted) Delete(ctx context.Context, key string, old lock.Revision) error {
	if record, err := s.Get(ctx, key); err == nil {
		s.deleted.Store(key, record)
	}
	return s.Store.Delete(ctx, key, old)
}

func (s *scansDeleted) Scan(ctx context.Context, dir string) (records, error) {
	got, err := s.Store.Scan(ctx, dir)
	if err != nil {
		return nil, err
	}
	for key, record := range s.deleted.Range {
		got[key.(string)] = record.(lock.Record)
	}
	return got, nil
}

// staleScans returns the result of the previous scan, like a lagging follower.
type staleScans struct {
	*memory.Store
	previous atomic.Pointer[records]
}

func (s *staleScans) Scan(ctx context.Context, dir string) (records, error) {
	got, err := s.Store.Scan(ctx, dir)
	if previous := s.previous.Swap(&got); previous != nil {
		return *previous, err
	}
	return got, err
}

// cannotScan fails CanScan, whatever its Scan does.
type cannotScan struct{ *memory.Store }

func (cannotScan) CanScan() error { return errors.New("no index") }

// refusesScan is a correct store that cannot scan.
type refusesScan struct{ cannotScan }

func (refusesScan) Scan(context.Context, string) (records, error) { return nil, lock.ErrRefused }

func TestStoreThatCannotScanOnlyHasToRefuse(t *testing.T) {
	store := refusesScan{cannotScan{memory.New()}}
	for _, c := range backendtest.Cases() {
		if !strings.HasPrefix(c.Name, "scan-") {
			continue
		}
		if why := c.Skip(store); strings.Contains(why, "no index") == (c.Name == "scan-refused") {
			t.Errorf("%s: the reason to skip is %q", c.Name, why)
		}
		if err := c.Run(t.Context(), store, shortTimeout); err != nil {
			t.Error(err)
		}
	}
}
