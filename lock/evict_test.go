package lock_test

import (
	"context"
	"encoding/json"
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

// listed returns the readers in the record of the lock "k".
func listed(t *testing.T, mem *memory.Store) []string {
	t.Helper()
	synctest.Wait()
	var r struct{ Readers []string }
	if err := json.Unmarshal([]byte(stored(mem, "k")), &r); err != nil {
		t.Fatal(err)
	}
	return r.Readers
}

// readAmongDeparted makes "reader" hold the lock "k", in the middle of a list of 2n readers that have left.
func readAmongDeparted(t *testing.T, mem *memory.Store, n int) {
	t.Helper()
	mustAcquire(t, newClient(t, mem, config("reader")), "k", shared())
	ids := slices.Insert(permits(2*n), n, listed(t, mem)...)
	put(t, mem, "k", `{"v":3,"token":5,"readers":["`+strings.Join(ids, `","`)+`"],"read_token":1}`)
}

func wantHeldBy(t *testing.T, err error, owner string) {
	t.Helper()
	if held, ok := errors.AsType[*lock.HeldError](err); !ok || held.Owner != owner || held.Reserved {
		t.Errorf("got %v, want a *HeldError that names %s", err, owner)
	}
}

// A writer's evictions keep conflicting, as they did when every contender evicted. At its wait limit it
// must still have the time to give the record back, and must name the reader that holds the lock. Random
// runs found both: the writer was out of time in its first evictions, or in later ones. In a short list, a
// writer without time sees the reader before it takes the record.
func TestWaitLimitNamesReaderAlthoughEvictionsConflict(t *testing.T) {
	for _, departed := range []int{3, 20} {
		for _, limit := range []time.Duration{0, 200 * ms, ttl / 3} {
			run(t, fmt.Sprint(departed, "/", limit), func(t *testing.T) {
				s := newLink(memory.New(), allCaps["watch and current"], 125*ms)
				readAmongDeparted(t, s.Store, departed)
				_, err := newClient(t, contestedKey{s, readerKey("p1")}, config("writer")).Acquire(t.Context(), "k", lock.WithWaitLimit(limit))
				wantHeldBy(t, err, "reader")
				if got := stored(s.Store, "k"); strings.Contains(got, "holder") {
					t.Errorf("the record is %s", got)
				}
			})
		}
	}
}

// contestedKey is a store in which other clients create and delete a key around each write of it.
type contestedKey struct {
	*link
	key string
}

func (s contestedKey) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if key != s.key {
		return s.link.CompareAndSwap(ctx, key, old, value)
	}
	return "", s.request(ctx, func(context.Context) error { return lock.ErrConflict })
}

// Otherwise each writer that gives up would evict the same readers again.
func TestWriterThatGivesUpDropsEvictedReaders(t *testing.T) {
	for _, limit := range []time.Duration{0, time.Second} {
		run(t, limit.String(), func(t *testing.T) {
			mem := memory.New()
			readAmongDeparted(t, mem, 20)
			_, err := newClient(t, mem, config("writer")).Acquire(t.Context(), "k", lock.WithWaitLimit(limit))
			wantHeldBy(t, err, "reader")
			ids := listed(t, mem)
			if len(ids) != 1 {
				t.Fatalf("the list is %q", ids)
			}
			wantKeys(t, mem, "k", readerKey(ids[0]))
		})
	}
}

// The writer in the record has died before it could shorten the list.
func TestRefusalNamesReaderAnywhereInList(t *testing.T) {
	for _, mode := range modes {
		run(t, string(mode), func(t *testing.T) {
			mem := memory.New()
			readAmongDeparted(t, mem, 20)
			put(t, mem, "k", strings.Replace(stored(mem, "k"), `"readers"`, `"holder":{"id":"w","ttl_ms":3600000,"renewed_ms":946684800000},"readers"`, 1))
			for _, limit := range []time.Duration{0, 3 * ttl} {
				_, err := newClient(t, mem, config("other")).Acquire(t.Context(), "k", lock.WithMode(mode), lock.WithWaitLimit(limit))
				wantHeldBy(t, err, "reader")
			}
		})
	}
}

// Whatever the number of readers that stay, one that passes pays for a few requests.
func TestPassingReadersPayLittleForThoseThatStay(t *testing.T) {
	for _, staying := range []int{0, 7, 8, 15, 16, 63} {
		run(t, fmt.Sprint(staying), func(t *testing.T) {
			p, mem := newTestClients(t, "stays passes")
			for range staying {
				mustAcquire(t, p[0].Client, "k", shared())
			}
			const passing = 256
			for range passing {
				once(t, p[1].Client, shared())
				if n := len(listed(t, mem)); n > max(16, 4*staying) {
					t.Fatalf("%d readers are listed", n)
				}
			}
			if n := len(p[1].store.takeCalls()) / passing; n > 12 {
				t.Errorf("%d requests for a grant", n)
			}
			if n := len(inspect(t, p[0].Client).Holders); n != staying {
				t.Errorf("%d readers hold the lock", n)
			}
		})
	}
}

// The writer is canceled at any moment of its call, and so also while a write creates a reader's key.
func TestCanceledWriterLeavesNoKeyBehind(t *testing.T) {
	for after := 10 * ms; after < 800*ms; after += 20 * ms {
		run(t, after.String(), func(t *testing.T) {
			s := newRemote()
			once(t, newClient(t, s.Store, config("reader")), shared())
			writer := newClient(t, s, config("writer"))
			_ = writer.Do(within(t, after), "k", hold(0))
			if err := writer.Close(t.Context()); err != nil {
				t.Error(err)
			}
			wantKeys(t, s.Store, "k")
		})
	}
}

// The reader that lists the other does not know its FirstToken. A writer may come before that is noticed.
func TestReaderThatAnotherListsGetsItsFirstToken(t *testing.T) {
	for _, writerFollows := range []bool{false, true} {
		run(t, fmt.Sprint(writerFollows), func(t *testing.T) {
			s := newRemote()
			near := newClient(t, s.Store, fair(config("near")))
			l := mustAcquire(t, near, "k")
			far := startAcquire(t.Context(), newClient(t, s, lock.Config{Fair: true, FirstToken: 1000}), "k", shared())
			time.Sleep(time.Second)
			go func() { _ = near.Do(t.Context(), "k", hold(0), shared()) }()
			time.Sleep(time.Second)
			mustRelease(t, l)
			if synctest.Wait(); writerFollows {
				once(t, newClient(t, s.Store, config("writer")), lock.WithWaitLimit(ttl))
			}
			if far.wait(t); far.err != nil || far.lease.Token() < 1000 || fakeNow() > ttl/2 {
				t.Errorf("after %s: %+v", fakeNow(), inspect(t, near))
			}
		})
	}
}

// With 40 readers that stay, the list is not tidied at 64, and the store refuses it before 128.
func TestListThatStoreRefusesIsTidied(t *testing.T) {
	for _, mode := range modes {
		run(t, string(mode), func(t *testing.T) {
			s := smallStore{memory.New()}
			c := newClient(t, s, config("a"))
			var staying []*lock.Lease
			for range 40 {
				staying = append(staying, mustAcquire(t, c, "k", shared()))
			}
			for len(stored(s.Store, "k")) < 4<<10-35 { // until no further id fits
				once(t, c, shared())
			}
			if mode == lock.Exclusive {
				for _, l := range staying {
					mustRelease(t, l)
				}
			}
			once(t, c, lock.WithMode(mode))
		})
	}
}

// A try cannot wait for readers, but its client remembers since when it has seen them.
func TestTriesTakeOverFromDeadReaders(t *testing.T) {
	for readers, want := range map[int]time.Duration{3: takeoverAfter, 8: takeoverAfter, 100: 2 * takeoverAfter} {
		run(t, fmt.Sprint(readers), func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			putReaders(t, a.store.Store, permits(readers)...)
			for a.TryDo(t.Context(), "k", hold(0)) != nil && fakeNow() < 3*ttl {
				time.Sleep(100 * ms)
			}
			wantNear(t, "granted after", fakeNow(), want, 200*ms)
		})
	}
}

// A writer has the record and waits for a reader, so the list is not this waiter's business.
func TestWaiterReadsKeysOfReadersOnceInTTL(t *testing.T) {
	run(t, "", func(t *testing.T) {
		p, mem := newTestClients(t, "reader writer")
		mustAcquire(t, p[0].Client, "k", shared())
		startAcquire(t.Context(), p[1].Client, "k")
		time.Sleep(time.Second)
		waiter, reads := newClientWith(t, mem, allCaps["neither"], "waiter"), 0
		waiter.store.set(func(c call) effect {
			if lock.IsAuxiliary(c.key) {
				reads++
			}
			return pass
		})
		_, err := waiter.Acquire(t.Context(), "k", lock.WithWaitLimit(3*ttl))
		if wantHeldBy(t, err, "reader"); reads > 3 {
			t.Errorf("%d reads in three ttls", reads)
		}
	})
}

// The call's write is refused, and it is canceled while it tries to shorten the list.
func TestRefusalIsNotDefiniteWhileTidyingIsUnanswered(t *testing.T) {
	run(t, "", func(t *testing.T) {
		a := newFairClient(t, memory.New(), "a")
		tamper(t, a.store, `{"v":3,"token":5,"readers":["left"],"read_token":5}`)
		next := refuse
		a.store.set(func(c call) effect {
			if c.op != "cas" || c.key != "k" {
				return pass
			}
			defer func() { next = loseRequest }()
			return next
		})
		if _, err := a.Acquire(within(t, 100*ms), "k"); lock.Definite(err) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
	})
}
