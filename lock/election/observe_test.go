package election_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/lock/election"
)

func TestObserveSeesEachTerm(t *testing.T) {
	for name, store := range map[string]lock.Store{"watched": memory.New(), "polled": pollingStore{memory.New()}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				var seen []election.Leader
				done := make(chan struct{})
				observer := open(t, store, "o")
				go func() {
					defer close(done)
					for leader, err := range observer.Observe(ctx) {
						if err != nil {
							t.Error(err)
						}
						seen = append(seen, leader)
					}
				}()
				for _, identity := range []string{"a", "b", "b"} {
					time.Sleep(time.Second)
					term, err := open(t, store, identity).Campaign(t.Context())
					if err != nil {
						t.Fatal(err)
					}
					time.Sleep(ttl)
					_ = term.Resign(t.Context())
				}
				cancel()
				<-done
				if diff := cmp.Diff([]election.Leader{{"a", 1}, {"b", 2}, {"b", 3}}, seen); diff != "" {
					t.Error(diff)
				}
			})
		})
	}
}

func TestObserveWaitsOutOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.New()
		own := &partitionStore{Store: store}
		own.cut.Store(true)
		term, err := open(t, store, "a").Campaign(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(5*ttl, func() { own.cut.Store(false) })
		for leader, err := range open(t, own, "o").Observe(t.Context()) {
			if err != nil || leader.Identity != "a" {
				t.Error(leader, err)
			}
			break
		}
		_ = term.Resign(t.Context())
	})
}

func TestObserveReportsTokenReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.New()
		e := open(t, store, "a")
		elect := func() {
			term, err := e.Campaign(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			_ = term.Resign(t.Context())
		}
		elect()
		elect()
		term, err := e.Campaign(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var last error
		for leader, err := range open(t, store, "o").Observe(t.Context()) {
			if last = err; err == nil {
				if leader.Token != 3 {
					t.Errorf("token %d", leader.Token)
				}
				_ = term.Resign(t.Context())
				_ = store.Remove(t.Context(), "scheduler")
			}
		}
		if !errors.Is(last, election.ErrReset) {
			t.Error(last)
		}
	})
}

func TestObserveEndsOnRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.New()
		if _, err := store.Put(t.Context(), "scheduler", []byte("no record of ours")); err != nil {
			t.Fatal(err)
		}
		errs := 0
		for _, err := range open(t, store, "o").Observe(t.Context()) {
			if errs++; !errors.Is(err, lock.ErrRefused) {
				t.Error(err)
			}
		}
		if errs != 1 {
			t.Errorf("%d errors", errs)
		}
	})
}

// restlessStore reports a change at once whenever it is watched, up to a thousand times.
type restlessStore struct {
	*memory.Store
	waits *int
}

func (s restlessStore) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	*s.waits++
	if *s.waits >= 1000 {
		return s.Store.Wait(ctx, key, after)
	}
	return s.Get(ctx, key)
}

func TestObservePausesIfWatchNeverBlocks(t *testing.T) {
	for _, led := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			store := restlessStore{memory.New(), new(int)}
			if led {
				elect(t, open(t, store.Store, "a"))
			}
			ctx, cancel := context.WithTimeout(t.Context(), ttl)
			defer cancel()
			for _, err := range open(t, store, "o").Observe(ctx) {
				if err != nil {
					t.Error(err)
				}
			}
			if *store.waits > 100 {
				t.Errorf("with a leader: %t; %d watches in a ttl", led, *store.waits)
			}
		})
	}
}
