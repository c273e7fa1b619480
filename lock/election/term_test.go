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

// candidates starts candidates one after another, and lets them wait for several leases.
func candidates(t *testing.T, d *eventLog, store lock.Store, identities ...string) (all []*running) {
	for _, identity := range identities {
		all = append(all, start(open(t, store, identity), leads(d, identity, 0)))
		time.Sleep(ttl)
	}
	time.Sleep(5 * ttl)
	return all
}

func TestTransferToNamedCandidate(t *testing.T) {
	for name, store := range map[string]lock.Store{"watched": memory.New(), "polled": pollingStore{memory.New()}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				term, err := open(t, store, "a").Campaign(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				d := newEventLog()
				others := candidates(t, d, store, "b", "c", "d")
				if err := term.Transfer(t.Context(), "c"); err != nil {
					t.Error(err)
				}
				for _, i := range []int{1, 0, 2} {
					time.Sleep(ttl)
					if err := others[i].stop(); err != nil {
						t.Error(err)
					}
				}
				if got := d.starts(); got != "c b d" && got != "c d" { // the others are in no order
					t.Errorf("the leaders were %q", got)
				}
			})
		})
	}
}

// The successor leads only once the callback has returned, 7 s after the transfer.
func TestTransferWithinRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, d := memory.New(), newEventLog()
		a := start(open(t, store, "a"), election.LeaderCallbacks{
			OnStartedLeading: func(ctx context.Context) {
				time.Sleep(time.Minute)
				if err := election.FromContext(ctx).Transfer(ctx, "c"); err != nil || ctx.Err() == nil {
					t.Error(err, ctx.Err())
				}
				time.Sleep(time.Until(d.began.Add(67 * time.Second)))
				d.add("a returns")
			},
			OnStoppedLeading: func() {},
		})
		synctest.Wait()
		others := candidates(t, d, store, "b", "c")
		<-a.done
		if a.err != nil {
			t.Error(a.err)
		}
		time.Sleep(5 * ttl)
		wantEvents(t, d, "1m7s a returns", "1m7s c starts")
		for _, other := range others {
			_ = other.stop()
		}
	})
}

func TestTransferToAbsentCandidateKeepsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.New()
		term, err := open(t, store, "a").Campaign(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		d, own := newEventLog(), &partitionStore{Store: store}
		others := append(candidates(t, d, store, "b"), candidates(t, d, own, "dead")...)
		own.cut.Store(true)
		time.Sleep(2 * ttl) // until its entry has expired
		for _, identity := range []string{"a", "dead", "nobody"} {
			if err := term.Transfer(t.Context(), identity); !errors.Is(err, lock.ErrNotWaiting) {
				t.Errorf("to %s: %v", identity, err)
			}
		}
		time.Sleep(5 * ttl)
		if term.Context().Err() != nil {
			t.Error("the leader no longer leads")
		}
		wantEvents(t, d)
		if err := term.Transfer(t.Context(), "b"); err != nil {
			t.Error(err)
		}
		own.cut.Store(false)
		for _, other := range others {
			_ = other.stop()
		}
	})
}

func TestTermSurvivesOutageOfHalfItsTTL(t *testing.T) {
	for begin := time.Duration(0); begin < ttl/3; begin += ttl / 60 {
		synctest.Test(t, func(t *testing.T) {
			own := &partitionStore{Store: memory.New()}
			first, _ := open(t, own.Store, "a").Campaign(t.Context())
			time.AfterFunc(ttl/3-time.Millisecond, func() { _ = first.Resign(t.Context()) }) // the heartbeat of b is old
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

// The bound is that of Config.Grace, wherever it falls between the copies of a renewal.
func TestTermSurvivesOutageWithAnyGrace(t *testing.T) {
	for grace := ttl / 20; grace < ttl*2/3; grace += ttl / 20 {
		synctest.Test(t, func(t *testing.T) {
			own := &partitionStore{Store: memory.New()}
			e, _ := election.New(own, "scheduler", election.Config{Lock: lock.Config{TTL: ttl, Runtime: fakeRuntime{}}, Grace: grace})
			defer e.Close(t.Context())
			term, _ := e.Campaign(t.Context())
			own.cut.Store(true)
			time.Sleep(ttl*9/10 - grace)
			own.cut.Store(false)
			time.Sleep(ttl)
			if err := context.Cause(term.Context()); err != nil {
				t.Errorf("grace %s: %v", grace, err)
			}
		})
	}
}
