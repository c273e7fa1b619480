package election_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/lock/election"
)

func TestTermEndsGraceBeforeLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own := &partitionStore{Store: memory.New()}
		e := open(t, own, "a")
		term, err := e.Campaign(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * ttl)
		if term.Context().Err() != nil {
			t.Error("a term that is renewed has ended")
		}
		synctest.Wait()
		own.cut.Store(true)
		<-term.Context().Done()
		if left := term.ValidUntil() - (fakeRuntime{}).Now(); left != grace || !errors.Is(context.Cause(term.Context()), lock.ErrLost) {
			t.Errorf("%s are left: %v", left, context.Cause(term.Context()))
		}
		own.cut.Store(false)
		time.Sleep(ttl)
		if err := term.Resign(t.Context()); err != nil {
			t.Errorf("the lock was kept until the leader resigned: %v", err)
		}
	})
}

func TestTermContextKeepsValuesNotCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type key struct{}
		ctx, cancel := context.WithCancel(context.WithValue(t.Context(), key{}, "value"))
		term, err := open(t, memory.New(), "a").Campaign(ctx)
		if err != nil {
			t.Fatal(err)
		}
		cancel()
		derived, stop := context.WithCancel(term.Context())
		defer stop()
		if derived.Err() != nil || derived.Value(key{}) != "value" || election.FromContext(derived) != term {
			t.Error(derived.Err(), derived.Value(key{}))
		}
		if election.FromContext(ctx) != nil {
			t.Error("a term outside of it")
		}
		for range 2 {
			if err := term.Resign(t.Context()); err != nil {
				t.Error(err)
			}
		}
	})
}

var errReset = errors.New("connection reset")

// remoteStore takes a millisecond to deliver a write, and drops it if its context ends
// first.
type remoteStore struct{ *partitionStore }

func (s remoteStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if time.Sleep(time.Millisecond); ctx.Err() != nil || s.cut.Load() {
		return "", errReset
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

func (s remoteStore) Get(ctx context.Context, key string) (lock.Record, error) {
	return s.Store.Get(ctx, key)
}

func TestTermCauseWrapsStoreError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := remoteStore{&partitionStore{Store: memory.New()}}
		term, _ := elect(t, open(t, store, "a"))
		store.cut.Store(true)
		<-term.Context().Done()
		store.cut.Store(false)
		if cause := context.Cause(term.Context()); !errors.Is(cause, errReset) || !errors.Is(cause, lock.ErrLost) {
			t.Errorf("cause: %v", cause)
		}
	})
}

func TestResignWithTermContext(t *testing.T) {
	for _, call := range []string{"Resign", "Close"} {
		synctest.Test(t, func(t *testing.T) {
			store := memory.New()
			e := open(t, remoteStore{&partitionStore{Store: store}}, "a")
			term, _ := elect(t, e)
			end := term.Resign
			if call == "Close" {
				end = e.Close
			}
			err := end(term.Context())
			if _, took := elect(t, open(t, store, "b")); err != nil || took > 0 {
				t.Errorf("%s: %v; the next leader waited %s", call, err, took)
			}
		})
	}
}

func TestTermSurvivesOutageOfHalfItsTTL(t *testing.T) {
	for begin := time.Duration(0); begin < ttl/3; begin += ttl / 60 {
		synctest.Test(t, func(t *testing.T) {
			own := &partitionStore{Store: memory.New()}
			first, _ := open(t, own.Store, "a").Campaign(t.Context())
			time.AfterFunc(ttl/3-time.Millisecond, func() { _ = first.Resign(t.Context()) })
			e, _ := election.New(own, "scheduler", election.Config{Lock: lock.Config{TTL: ttl, Runtime: fakeRuntime{}}})
			defer e.Close(t.Context())
			term, _ := e.Campaign(t.Context())
			time.Sleep(begin)
			own.cut.Store(true)
			time.Sleep(ttl / 2)
			own.cut.Store(false)
			time.Sleep(ttl)
			if err := context.Cause(term.Context()); err != nil {
				t.Errorf("outage after %s: %v", begin, err)
			}
		})
	}
}

func TestHungLeaderIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, hung := memory.New(), errors.New("no progress")
		e, _ := election.New(store, "scheduler", election.Config{
			Lock: lock.Config{TTL: ttl, Runtime: fakeRuntime{}}, HealthCheck: func(context.Context) error { return hung },
		})
		defer e.Close(t.Context())
		term, _ := e.Campaign(t.Context())
		ctx, cancel := context.WithTimeout(t.Context(), 2*ttl)
		defer cancel()
		if _, err := open(t, store, "b").Campaign(ctx); err != nil || !errors.Is(context.Cause(term.Context()), hung) {
			t.Errorf("the next leader: %v; the hung one: %v", err, context.Cause(term.Context()))
		}
	})
}

// The outage ends just before the last copy of a renewal that is sent before Grace begins.
func TestTermSurvivesOutageWithAnyGrace(t *testing.T) {
	const renewEvery, fifth, lease = ttl / 6, ttl / 5, ttl * 99 / 100
	for grace := ttl / 20; grace < ttl*2/3; grace += ttl / 20 {
		synctest.Test(t, func(t *testing.T) {
			own := &partitionStore{Store: memory.New()}
			e, _ := election.New(own, "scheduler", election.Config{Lock: lock.Config{TTL: ttl, Runtime: fakeRuntime{}}, Grace: grace})
			defer e.Close(t.Context())
			term, _ := e.Campaign(t.Context())
			own.cut.Store(true)
			time.Sleep(renewEvery + (lease-grace-renewEvery)/fifth*fifth - time.Millisecond)
			own.cut.Store(false)
			time.Sleep(ttl)
			if err := context.Cause(term.Context()); err != nil {
				t.Errorf("grace %s: %v", grace, err)
			}
		})
	}
}
