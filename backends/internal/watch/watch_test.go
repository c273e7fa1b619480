package watch

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/lock"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeStore is a store whose versions are integers, with 0 for no record. The test
// controls what is delivered to its sessions.
type fakeStore struct {
	hub   *Hub[int]
	reads atomic.Int64

	mu       sync.Mutex
	versions map[string]int
	sessions []*Session[int]
}

func newFakeStore(t testing.TB, maxKeySessions int) *fakeStore {
	r := &fakeStore{versions: make(map[string]int)}
	r.hub = NewHub(Config[int]{MaxKeySessions: maxKeySessions, Run: func(s *Session[int]) {
		r.mu.Lock()
		r.sessions = append(r.sessions, s)
		r.mu.Unlock()
		s.Ready()
		<-s.Context().Done()
	}})
	t.Cleanup(r.hub.Close)
	return r
}

func (r *fakeStore) write(key string, version int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.versions[key] = version
}

// change writes a version and delivers it to the latest session.
func (r *fakeStore) change(key string, version int) {
	r.write(key, version)
	r.session().Deliver(key, version)
}

func (r *fakeStore) read(_ context.Context, key string) (int, error) {
	r.reads.Add(1)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.versions[key], nil
}

// started returns the sessions so far.
func (r *fakeStore) started() []*Session[int] {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.sessions[:len(r.sessions):len(r.sessions)]
}

func (r *fakeStore) session() *Session[int] {
	all := r.started()
	return all[len(all)-1]
}

func (r *fakeStore) waitArgs(key string, after int) Wait[int] {
	w := Wait[int]{
		Key:     key,
		Differs: func(v int) bool { return v != after },
		Read:    func(ctx context.Context) (int, error) { return r.read(ctx, key) },
		Newer:   func(v, than int) bool { return than != 0 && v > than }, // a missing record is unordered
	}
	if after != 0 {
		w.After = lock.Revision(strconv.Itoa(after))
	}
	return w
}

// result is the outcome and duration of a wait.
type result struct {
	version int
	err     error
	took    time.Duration
}

// wait starts a wait and returns once it has blocked or returned.
func (r *fakeStore) wait(ctx context.Context, w Wait[int]) <-chan result {
	done, began := make(chan result, 1), time.Now()
	go func() {
		version, err := r.hub.Wait(ctx, w)
		done <- result{version, err, time.Since(began)}
	}()
	synctest.Wait()
	return done
}

// await returns the result of a wait, and fails the test if the wait hangs.
func await(t *testing.T, done <-chan result) result {
	t.Helper()
	select {
	case got := <-done:
		return got
	case <-time.After(time.Hour):
		t.Fatal("the wait did not return")
		return result{}
	}
}

func expect(t *testing.T, done <-chan result, version int, took time.Duration) {
	t.Helper()
	if got := await(t, done); got.err != nil || got.version != version || got.took != took {
		t.Errorf("got version %d after %v, error %v; want version %d after %v", got.version, got.took, got.err, version, took)
	}
}

func expectBlocked(t *testing.T, done <-chan result) {
	t.Helper()
	synctest.Wait()
	select {
	case got := <-done:
		t.Errorf("the wait returned: %+v", got)
	default:
	}
}

func TestSessionIsSharedAndLingers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeStore(t, 0)
		for version := range 3 {
			a, b := r.wait(t.Context(), r.waitArgs("a", version)), r.wait(t.Context(), r.waitArgs("b", version))
			r.change("a", version+1)
			expect(t, a, version+1, 0)
			expectBlocked(t, b)
			r.change("b", version+1)
			expect(t, b, version+1, 0)
			time.Sleep(linger - 1)
		}
		if n := len(r.started()); n != 1 {
			t.Errorf("%d sessions", n)
		}
		time.Sleep(time.Nanosecond)
		synctest.Wait()
		if err := context.Cause(r.session().Context()); !errors.Is(err, errIdle) {
			t.Error("the session after the last wait:", err)
		}
	})
}

// Repeated waits cost no reads while the session keeps up with the client.
func TestWaitNeedsNoReadWhenCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeStore(t, 0)
		r.write("k", 1)
		done := r.wait(t.Context(), r.waitArgs("k", 1))
		for version := 2; version < 10; version++ {
			r.change("k", version)
			expect(t, done, version, 0)
			done = r.wait(t.Context(), r.waitArgs("k", version))
		}
		if n := r.reads.Load(); n != 1 {
			t.Errorf("%d reads for 9 waits", n)
		}
		r.hub.Close()
		<-done
	})
}

// The caller has just written version 7, and the session lags behind.
func TestWaitNeedsNoReadWithKnownVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeStore(t, 0)
		r.write("k", 5)
		first := r.wait(t.Context(), r.waitArgs("k", 5))
		r.change("k", 6)
		expect(t, first, 6, 0)
		r.write("k", 7)
		args, known := r.waitArgs("k", 7), 7
		args.Known = &known
		done := r.wait(t.Context(), args)
		r.session().Deliver("k", 7)
		expectBlocked(t, done)
		r.change("k", 8)
		expect(t, done, 8, 0)
		expect(t, r.wait(t.Context(), args), 8, 0)
		if n := r.reads.Load(); n != 1 {
			t.Errorf("%d reads, want 1 for the first wait", n)
		}
	})
}

// The caller has read version 7, and earlier events are still in flight.
func TestWaitIgnoresStaleEvents(t *testing.T) {
	for name, newer := range map[string]func(v, than int) bool{
		"versions are ordered":     func(v, than int) bool { return v > than },
		"versions have no order":   nil,
		"the order is not certain": func(int, int) bool { return false },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newFakeStore(t, 0)
				r.write("k", 7)
				args := r.waitArgs("k", 7)
				args.Newer = newer
				done := r.wait(t.Context(), args)
				for version := 5; version <= 7; version++ {
					r.session().Deliver("k", version)
					expectBlocked(t, done)
				}
				reads := r.reads.Load()
				r.change("k", 8)
				expect(t, done, 8, 0)
				if n := r.reads.Load() - reads; n != 0 {
					t.Errorf("%d reads although the session had caught up", n)
				}
			})
		})
	}
}

// In a cluster, the server that sends events may be ahead of the one that serves
// reads. An event delivered between two waits must not be lost.
func TestWaitKeepsEventAheadOfReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeStore(t, 0)
		r.write("k", 98)
		done := r.wait(t.Context(), r.waitArgs("k", 98))
		r.change("k", 99)
		expect(t, done, 99, 0)
		r.session().Deliver("k", 100) // no waiter, and a read still returns 99
		expect(t, r.wait(t.Context(), r.waitArgs("k", 99)), 100, 0)
	})
}

// A missed event only delays the wait.
func TestResyncFindsMissedChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeStore(t, 0)
		r.write("k", 1)
		done := r.wait(t.Context(), r.waitArgs("k", 1))
		r.write("k", 2)
		expect(t, done, 2, resyncInterval)
	})
}

// A resync that hangs must not keep the wait from handling events.
func TestResyncTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeStore(t, 0)
		r.write("k", 1)
		args, read := r.waitArgs("k", 1), r.read
		args.Read = func(ctx context.Context) (int, error) {
			if r.reads.Load() == 0 {
				return read(ctx, "k")
			}
			<-ctx.Done()
			return 0, ctx.Err()
		}
		done := r.wait(t.Context(), args)
		time.Sleep(resyncInterval)
		r.session().Deliver("k", 2)
		expect(t, done, 2, resyncInterval+resyncTimeout)
	})
}

// After a server restart, events may resume before reads succeed.
func TestWaitRetriesFailedReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeStore(t, 0)
		r.write("k", 1)
		var down atomic.Pointer[error]
		args := r.waitArgs("k", 1)
		args.Read = func(ctx context.Context) (int, error) {
			if err := down.Load(); err != nil {
				return 0, *err
			}
			return r.read(ctx, "k")
		}
		down.Store(&errEnded) // the first read fails too
		done := r.wait(t.Context(), args)
		expectBlocked(t, done)
		down.Store(nil)
		time.Sleep(retryInterval)
		expectBlocked(t, done)
		down.Store(&errEnded)
		r.write("k", 2)
		r.session().Wake("k")
		time.Sleep(4 * retryInterval)
		expectBlocked(t, done)
		down.Store(nil)
		expect(t, done, 2, 6*retryInterval)

		done = r.wait(t.Context(), r.waitArgs("k", 2))
		expectBlocked(t, done)
		r.session().Wake("k")
		args = r.waitArgs("k", 1) // a wait for version 2 could rely on the other one's read
		args.Read = func(context.Context) (int, error) { return 0, errClosed }
		forbidden := r.wait(t.Context(), args)
		if got := await(t, forbidden); !errors.Is(got.err, lock.ErrRefused) {
			t.Errorf("want ErrRefused, got %+v", got)
		}
		r.change("k", 3)
		expect(t, done, 3, 0)
	})
}

func TestWakeTriggersRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeStore(t, 0)
		r.write("k", 1)
		done := r.wait(t.Context(), r.waitArgs("k", 1))
		r.session().Deliver("k", 1)
		r.session().Wake("k")
		expectBlocked(t, done)
		r.write("k", 0)
		r.session().Wake("k")
		expect(t, done, 0, 0)
		done = r.wait(t.Context(), r.waitArgs("k", 0))
		r.write("k", 2)
		r.session().WakeAll()
		expect(t, done, 2, 0)
	})
}

// A lock's waiter waits again for each version that it gets.
func TestWakeCostsOneRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeStore(t, 0)
		const writes = 5
		for version := range writes {
			done := r.wait(t.Context(), r.waitArgs("k", version))
			r.write("k", version+1)
			r.session().Wake("k")
			expect(t, done, version+1, 0)
		}
		if n := r.reads.Load(); n != 1+writes {
			t.Errorf("%d reads for %d writes", n, writes)
		}
	})
}

func TestWakeDuringReadIsNotLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeStore(t, 0)
		r.write("k", 1)
		w := r.waitArgs("k", 0)
		w.Read = func(context.Context) (int, error) {
			r.write("k", 2)
			r.session().Wake("k")
			return 1, nil
		}
		expect(t, r.wait(t.Context(), w), 1, 0)
		expect(t, r.wait(t.Context(), r.waitArgs("k", 1)), 2, 0)
	})
}

func TestDeliverAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeStore(t, 0)
		versions := map[string]int{"same": 1, "changed": 1, "gone": 1}
		waits := make(map[string]<-chan result)
		for key, version := range versions {
			r.write(key, version)
			waits[key] = r.wait(t.Context(), r.waitArgs(key, version))
		}
		list := func(key string) int { return versions[key] }
		r.session().DeliverAll(list)
		versions = map[string]int{"same": 1, "changed": 2}
		r.write("changed", 2)
		r.write("gone", 0)
		r.session().DeliverAll(list)
		expect(t, waits["changed"], 2, 0)
		expect(t, waits["gone"], 0, 0)
		expectBlocked(t, waits["same"])
		r.hub.Close()
		<-waits["same"]
	})
}

func TestSessionEndFailsWaitsAndRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeStore(t, 0)
		cause := errors.New("the connection broke")
		for range 3 {
			done := r.wait(t.Context(), r.waitArgs("k", 0))
			r.session().End(cause)
			r.session().End(errors.New("too late"))
			if got := await(t, done); !errors.Is(got.err, cause) {
				t.Error(got.err)
			}
		}
		if n := len(r.started()); n != 3 {
			t.Errorf("%d sessions", n)
		}
	})
}

func TestSessionEndsWhenRunReturns(t *testing.T) {
	hub := NewHub(Config[int]{Run: func(*Session[int]) {}})
	defer hub.Close()
	if _, err := hub.Wait(t.Context(), (&fakeStore{}).waitArgs("k", 0)); !errors.Is(err, lock.ErrUnavailable) {
		t.Error(err)
	}
}

func TestCloseEndsWaitsAndRefusesLaterOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeStore(t, 1)
		a, b := r.wait(t.Context(), r.waitArgs("a", 0)), r.wait(t.Context(), r.waitArgs("b", 0))
		r.hub.Close()
		r.hub.Close()
		for _, done := range []<-chan result{a, b, r.wait(t.Context(), r.waitArgs("a", 0))} {
			if got := await(t, done); !errors.Is(got.err, lock.ErrRefused) {
				t.Error(got.err)
			}
		}
	})
}

// The cause of a context may be the error of another request.
func TestWaitReturnsCancelCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeStore(t, 0)
		ctx, cancel := context.WithCancelCause(t.Context())
		done := r.wait(ctx, r.waitArgs("k", 0))
		cancel(fmt.Errorf("elsewhere: %w", lock.ErrRefused))
		for _, done := range []<-chan result{done, r.wait(ctx, r.waitArgs("k", 0))} {
			if got := await(t, done); got.err == nil || got.err.Error() != context.Cause(ctx).Error() || lock.Definite(got.err) {
				t.Error(got.err)
			}
		}
	})
}

func TestMaxKeySessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeStore(t, 2)
		var waits []<-chan result
		for i := range 5 {
			waits = append(waits, r.wait(t.Context(), r.waitArgs(fmt.Sprint("k", i), 0)))
		}
		var about []string
		for _, s := range r.started() {
			about = append(about, s.Key())
		}
		if got := fmt.Sprintf("%q", about); got != `["k0" "k1" ""]` {
			t.Errorf("sessions for keys %s", got)
		}
		r.change("k4", 1)
		expect(t, waits[4], 1, 0)
		r.hub.Close()
		for _, done := range waits[:4] {
			<-done
		}
	})
}

func TestIdleKeysAreEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeStore(t, 0)
		kept := r.wait(t.Context(), r.waitArgs("kept", 0))
		for i := range maxIdleKeys + 10 {
			r.write(strconv.Itoa(i), 1)
			await(t, r.wait(t.Context(), r.waitArgs(strconv.Itoa(i), 0)))
		}
		if n := len(r.session().topics); n > maxIdleKeys+1 {
			t.Errorf("%d keys are cached", n)
		}
		r.change("kept", 1)
		if got := await(t, kept); got.version != 1 {
			t.Error(got)
		}
	})
}

// Clients must reach the last version even if events are late, duplicated or
// dropped, or sessions end.
func TestWaitersReachLastVersion(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		steps := rapid.SliceOfN(rapid.SampledFrom([]string{"delivered", "late", "missed", "wake", "ends", "list"}), 1, 30).Draw(rt, "steps")
		ordered := rapid.Bool().Draw(rt, "ordered")
		synctest.Test(t, func(t *testing.T) {
			r := newFakeStore(t, 0)
			last := len(steps)
			var clients sync.WaitGroup
			for range 3 {
				clients.Go(func() { r.follow(t, last, ordered) })
			}
			synctest.Wait()
			late := 0
			for i, step := range steps {
				version := i + 1
				r.write("k", version)
				switch s := r.session(); step {
				case "delivered":
					s.Deliver("k", max(late, 1))
					s.Deliver("k", version)
					late = 0
				case "late":
					late = version
				case "wake":
					s.Wake("k")
				case "ends":
					s.End(errEnded)
				case "list":
					s.DeliverAll(func(string) int { return version })
				}
				if version%3 == 0 {
					synctest.Wait()
				}
			}
			began := time.Now()
			clients.Wait()
			if took := time.Since(began); took > resyncInterval {
				t.Errorf("the last version was known after %v", took)
			}
		})
	})
}

func (r *fakeStore) follow(t *testing.T, last int, ordered bool) {
	for seen := 0; seen != last; {
		args := r.waitArgs("k", seen)
		if !ordered {
			args.Newer = nil
		}
		version, err := r.hub.Wait(t.Context(), args)
		switch {
		case errors.Is(err, errEnded):
		case err != nil || version == seen:
			t.Errorf("wait after %d: version %d, error %v", seen, version, err)
			return
		default:
			seen = version
		}
	}
}

func TestSessionEndsEarlyOnIdleEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeStore(t, 1)
		r.write("k", 1)
		ctx, cancel := context.WithCancel(t.Context())
		done := r.wait(ctx, r.waitArgs("k", 1))
		for version := range 20 { // events do not count while there is a waiter
			r.session().Deliver("other", version)
		}
		cancel()
		await(t, done)
		for version := range maxIdleEvents {
			r.session().Deliver("k", 2+version)
		}
		if r.session().Context().Err() != nil {
			t.Error("the session ended too early")
		}
		r.session().Wake("k")
		if r.session().Context().Err() == nil {
			t.Error("the idle session did not end")
		}
	})
}

func TestSessionOfAllKeysOutlastsAWriteBetweenWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeStore(t, 0)
		r.write("k", 1)
		ctx, cancel := context.WithCancel(t.Context())
		done := r.wait(ctx, r.waitArgs("k", 1))
		cancel()
		await(t, done)
		for _, ends := range []bool{false, true} {
			for version := range maxIdleEvents + 1 {
				r.session().Deliver("other", version)
			}
			if ended := r.session().Context().Err() != nil; ended != ends {
				t.Errorf("the session has ended: %t", ended)
			}
			time.Sleep(minLinger)
		}
	})
}
