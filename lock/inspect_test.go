package lock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestListHidesKeysOfQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		mustAcquire(t, a.Client, "k")
		for _, key := range []string{queueKey, inboxKey, "lockproof-gate/k", "lockproof-queue/lockproof-gate/k"} {
			put(t, a.store.Store, key, freeRecord)
			if _, err := a.TryAcquire(t.Context(), key); !errors.Is(err, lock.ErrRefused) {
				t.Errorf("acquire %q: %v", key, err)
			}
		}
		if names, err := a.List(t.Context(), ""); err != nil || !slices.Equal(names, []string{"k"}) {
			t.Errorf("listed %q, %v", names, err)
		}
	})
}

func TestInspectShowsWhenHolderRenewed(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		began := time.Now()
		mustAcquire(t, a.Client, "k")
		time.Sleep(renewEvery + time.Second)
		if got := inspect(t, b.Client).Holders[0].Renewed; !got.Equal(began.Add(renewEvery)) {
			t.Errorf("renewed %s after the grant, want %s", got.Sub(began), renewEvery)
		}
	})
}

func TestWaitersForAnyAreListedAndServedInOrder(t *testing.T) {
	eachCrowd(t, "", 4, func(t *testing.T, holder testClient, l *lock.Lease, others []testClient) {
		mustAcquire(t, holder.Client, "other")
		granted := make(chan *lock.Lease)
		for _, c := range others {
			go func() {
				l, _ := c.AcquireAny(t.Context(), []string{"k", "other"})
				granted <- l
			}()
			time.Sleep(time.Second)
		}
		for _, want := range []string{"w0 w1 w2 w3", "w1 w2 w3", "w2 w3", "w3", ""} {
			time.Sleep(2 * pollEvery)
			waiting, err := holder.WaitersForAny(t.Context(), []string{"other", "k"})
			var owners []string
			for _, w := range waiting {
				owners = append(owners, w.Owner)
			}
			if got := strings.Join(owners, " "); err != nil || got != want {
				t.Errorf("the waiters are %q, want %q; %v", got, want, err)
			}
			if mustRelease(t, l); want != "" {
				l = <-granted
			}
		}
	})
}

func TestPruneDeletesOnlyRecordsBelowFirstToken(t *testing.T) {
	for record, want := range map[string]bool{
		`{"v":2,"token":7}`:                        true,
		`{"v":2,"token":8}`:                        false,
		`{"v":2,"token":7,"data":"AQI="}`:          false,
		`{"v":2,"token":7,"attributes":{"a":"b"}}`: false,
		heldBy("x", 7, 0):                          false,
	} {
		synctest.Test(t, func(t *testing.T) {
			mem := memory.New()
			put(t, mem, "k", record)
			put(t, mem, queueKey, queueOf(ticketOf("dead", 1, lock.Exclusive)))
			put(t, mem, inboxKey, queueOf(ticketOf("dead", 0, lock.Exclusive)))
			onReset := func(err *lock.ResetError) { t.Error(err) }
			c := newClient(t, mem, lock.Config{FirstToken: 8, Hooks: lock.Hooks{Reset: onReset}})
			if pruned, err := c.Prune(t.Context(), "k"); err != nil || pruned != want {
				t.Fatalf("%s: pruned %t, %v", record, pruned, err)
			}
			if !want {
				wantKeys(t, mem, "k", inboxKey, queueKey)
				return
			}
			wantKeys(t, mem)
			if pruned, err := c.Prune(t.Context(), "k"); err != nil || pruned {
				t.Errorf("without a record: pruned %t, %v", pruned, err)
			}
			if token := mustAcquire(t, c, "k").Token(); token != 8 {
				t.Errorf("token %d after 7", token)
			}
		})
	}
}

func TestPruneSparesLockThatIsTakenMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(memory.New())
		tamper(t, s, freeRecord)
		s.set(func(c call) effect {
			if c.op == "delete" {
				tamper(t, s, heldBy("x", 8, 0))
			}
			return pass
		})
		if pruned, err := newClient(t, s, lock.Config{FirstToken: 8}).Prune(t.Context(), "k"); pruned || err != nil {
			t.Errorf("pruned %t, %v", pruned, err)
		}
		wantKeys(t, s.Store, "k")
	})
}

// watchingResets returns a client, and a function that returns the resets that it has reported.
func watchingResets(t *testing.T, s lock.Store) (*lock.Client, func() string) {
	cfg, resets := config("a"), make(chan string, 100)
	cfg.Hooks.Reset = func(err *lock.ResetError) { resets <- fmt.Sprintf("%s: %d to %d", err.Name, err.From, err.To) }
	return newClient(t, s, cfg), func() string {
		var all []string
		for synctest.Wait(); len(resets) > 0; {
			all = append(all, <-resets)
		}
		return strings.Join(all, ", ")
	}
}

func TestResetIsReportedOnce(t *testing.T) {
	eachStore(t, func(t *testing.T, a, _ testClient) {
		c, resets := watchingResets(t, a.store)
		for _, step := range []struct{ record, want string }{
			{`{"v":2,"token":49}`, ""}, {`{"v":2,"token":10}`, "k: 51 to 10"}, {"", "k: 12 to 0"},
		} {
			if tamper(t, a.store, step.record); step.record == "" {
				_ = a.store.Remove(t.Context(), "k")
			}
			for range 2 {
				mustRelease(t, mustAcquire(t, c, "k"))
			}
			if got := resets(); got != step.want {
				t.Errorf("after %q: reported %q, want %q", step.record, got, step.want)
			}
		}
	})
}

func TestResetIsLoggedWithCauseAndRemedy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, log := newLoggingClient(t, memory.New(), "a")
		for _, record := range []string{`{"v":2,"token":49}`, freeRecord} {
			tamper(t, a.store, record)
			mustRelease(t, mustAcquire(t, a.Client, "k"))
		}
		got := log()
		for _, want := range []string{"level=ERROR", "went back from 50 to 7", "restored from a backup", "FirstToken"} {
			if !strings.Contains(got, want) {
				t.Errorf("the log lacks %q:\n%s", want, got)
			}
		}
	})
}

func TestResetIsNotReportedForSingleUseLock(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		c, resets := watchingResets(t, a.store)
		l := mustAcquire(t, b.Client, "k", lock.WithDeleteOnRelease())
		if _, err := c.TryAcquire(t.Context(), "k", lock.WithDeleteOnRelease()); !errors.Is(err, lock.ErrHeld) {
			t.Fatal(err)
		}
		mustRelease(t, l)
		mustRelease(t, mustAcquire(t, c, "k", lock.WithDeleteOnRelease()))
		if got := resets(); got != "" {
			t.Errorf("reported %s", got)
		}
	})
}

func TestResetEndsLeaseAtNextRenewal(t *testing.T) {
	for record, want := range map[string]lock.LostReason{
		freeRecord: lock.LostReset, heldBy("b", 1, 0): lock.LostReset, "": lock.LostFreed,
	} {
		eachStore(t, func(t *testing.T, a, _ testClient) {
			c, resets := watchingResets(t, a.store)
			tamper(t, a.store, freeRecord)
			l := mustAcquire(t, c, "k")
			if tamper(t, a.store, record); record == "" {
				_ = a.store.Remove(t.Context(), "k")
			}
			<-l.Context().Done()
			if got := lostReason(context.Cause(l.Context())); got != want || fakeNow() != renewEvery || resets() == "" {
				t.Errorf("%q: %s at %s, want %s at %s and a report", record, got, fakeNow(), want, renewEvery)
			}
		})
	}
}

func TestResetIsReportedByRelease(t *testing.T) {
	eachStore(t, func(t *testing.T, a, _ testClient) {
		tamper(t, a.store, freeRecord)
		l := mustAcquire(t, a.Client, "k")
		tamper(t, a.store, heldBy("b", 1, 0))
		if got := lostReason(l.Release(t.Context())); got != lock.LostReset || record(t, a.store) != heldBy("b", 1, 0) {
			t.Errorf("%s; the record is %s", got, record(t, a.store))
		}
	})
}
