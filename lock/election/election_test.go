package election_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/lock/election"
)

func TestCampaignHonorsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.New()
		term, err := open(t, store, "a").Campaign(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := open(t, store, "b").Campaign(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		_ = term.Resign(t.Context())
	})
}

func TestNewValidation(t *testing.T) {
	for _, c := range []struct {
		store lock.Store
		name  string
		cfg   election.Config
		want  string
	}{
		{nil, "x", election.Config{}, "needs a Store"},
		{memory.New(), "", election.Config{}, "a name"},
		{memory.New(), "x", election.Config{Lock: lock.Config{TTL: time.Nanosecond}}, "whole milliseconds"},
		{pollingStore{memory.New()}, "x", election.Config{Lock: lock.Config{Fair: true}}, "does not implement lock.Scanner"},
		{memory.New(), "x", election.Config{Grace: -1}, "Grace -1ns"},
		{memory.New(), "x", election.Config{Grace: 24700 * time.Millisecond}, "Grace 24.7s and RenewEvery 5s"},
	} {
		if _, err := election.New(c.store, c.name, c.cfg); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v does not say %q", err, c.want)
		}
	}
	if _, err := election.New(memory.New(), "x", election.Config{Grace: 8233 * time.Millisecond}); err != nil {
		t.Error(err)
	}
}

func TestCloseFailsDuringRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newEventLog()
		e := open(t, memory.New(), "a")
		a := start(e, leads(d, "a", 0))
		synctest.Wait()
		if err := e.Close(t.Context()); err == nil {
			t.Error("closed while Run is in progress")
		}
		wantEvents(t, d, "0s a starts")
		if err := a.stop(); err != nil {
			t.Error(err)
		}
		if err := e.Close(t.Context()); err != nil {
			t.Error(err)
		}
		if err := e.Run(t.Context(), leads(d, "a", 0)); !errors.Is(err, lock.ErrClosed) {
			t.Error(err)
		}
		if _, err := e.Campaign(t.Context()); !errors.Is(err, lock.ErrClosed) {
			t.Error(err)
		}
	})
}

func TestFairCandidatesLeadInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, d := memory.New(), newEventLog()
		var runs []*running
		for identity := range strings.FieldsSeq("a b c d e f") {
			runs = append(runs, start(open(t, store, identity, func(c *election.Config) { c.Lock.Fair = true }), leads(d, identity, 0)))
			time.Sleep(ttl)
		}
		for _, i := range []int{2, 0, 1, 3, 4, 5} { // c withdraws
			if err := runs[i].stop(); err != nil {
				t.Error(err)
			}
			time.Sleep(ttl / 10) // a waiter pauses briefly if its watch has just returned at once
		}
		if keys, _ := store.List(t.Context(), ""); d.starts() != "a b d e f" || len(keys) != 1 {
			t.Errorf("the leaders were %q, and the keys are %q", d.starts(), keys)
		}
	})
}

// recordingStore counts the writes, and the requests for other keys than the election's.
type recordingStore struct {
	*memory.Store
	writes, otherKeys atomic.Int64
}

func (s *recordingStore) Get(ctx context.Context, key string) (lock.Record, error) {
	if key != "scheduler" {
		s.otherKeys.Add(1)
	}
	return s.Store.Get(ctx, key)
}

func (s *recordingStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if key != "scheduler" {
		s.otherKeys.Add(1)
	}
	if old != "" { // the first request may be a guess that there is no record yet
		s.writes.Add(1)
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

func (s *recordingStore) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	s.otherKeys.Add(1)
	return s.Store.Scan(ctx, dir)
}

func TestStandbyWritesNothing(t *testing.T) {
	for _, watch := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			s := &recordingStore{Store: memory.New()}
			term, _ := elect(t, open(t, s.Store, "a"))
			var store lock.Store = s
			if !watch {
				store = pollingStore{s}
			}
			d := newEventLog()
			callbacks := leads(d, "b", 0)
			callbacks.OnNewLeader = func(string) {}
			standby := start(open(t, store, "b"), callbacks)
			time.Sleep(10 * ttl)
			if n := s.writes.Load(); n > 0 {
				t.Errorf("the standby sent %d writes", n)
			}
			if err := term.Resign(t.Context()); err != nil {
				t.Error(err)
			}
			time.Sleep(time.Second)
			if err := standby.stop(); err != nil || d.starts() != "b" || s.otherKeys.Load() > 0 {
				t.Errorf("the leaders were %q, with %d requests for other keys; %v", d.starts(), s.otherKeys.Load(), err)
			}
		})
	}
}
