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

var errReset = errors.New("connection reset")

// remote takes a millisecond to deliver a write, and drops it if its context ends before.
type remote struct{ *link }

func (s remote) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if time.Sleep(time.Millisecond); ctx.Err() != nil || s.cut.Load() {
		return "", errReset
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

func (s remote) Get(ctx context.Context, key string) (lock.Record, error) {
	return s.Store.Get(ctx, key)
}

// elect returns a term and how long the campaign took.
func elect(t *testing.T, e *election.Election) (*election.Term, time.Duration) {
	t.Helper()
	began := time.Now()
	term, err := e.Campaign(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return term, time.Since(began)
}

func TestResignWithTermContext(t *testing.T) {
	for _, call := range []string{"Resign", "Close"} {
		synctest.Test(t, func(t *testing.T) {
			store := memory.New()
			e := open(t, remote{&link{Store: store}}, "a")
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

func TestGraceWithoutReleaseOnCancel(t *testing.T) {
	for _, sessions := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			store := memory.New()
			e := open(t, store, "a", func(c *election.Config) { c.ReleaseOnCancel, c.Lock.Sessions = false, sessions })
			run := start(e, leads(newDiary(), "a", 0))
			time.Sleep(time.Second)
			if err := errors.Join(run.stop(), e.Close(t.Context())); err != nil {
				t.Error(err)
			}
			if _, took := elect(t, open(t, store, "b")); took < grace {
				t.Errorf("sessions %t: next leader after %s", sessions, took)
			}
		})
	}
}

func TestStoreErrorInTermCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := remote{&link{Store: memory.New()}}
		term, _ := elect(t, open(t, store, "a"))
		store.cut.Store(true)
		<-term.Context().Done()
		store.cut.Store(false)
		if cause := context.Cause(term.Context()); !errors.Is(cause, errReset) || !errors.Is(cause, lock.ErrLost) {
			t.Errorf("cause: %v", cause)
		}
	})
}
