package backendtest

import (
	"runtime"
	"strconv"
	"time"

	"github.com/lockproof/lockproof/lock"
)

var watchCases = []Case{
	{
		Name:      "wait-returns-immediately",
		Guarantee: waitReturns,
		needs:     needsWatch,
		run: func(e *env) {
			first := e.create(e.key("k"), "one")
			e.at("the key exists, waiting with an empty revision").awaitVersion(e.wait(1, version{key: first.key}), first)
			second := e.update(first, "two")
			e.at("the key was updated").awaitVersion(e.wait(1, first), second)
			e.delete(second)
			e.at("the key was deleted").awaitError(e.wait(1, second), lock.ErrNotFound)
			never := version{key: e.key("never"), revision: second.revision}
			e.at("the key never existed").awaitError(e.wait(0, never), lock.ErrNotFound)
		},
	},
	{
		Name:      "wait-sees-change",
		Guarantee: waitReturns,
		needs:     needsWatch,
		run: func(e *env) {
			v := e.create(e.key("k"), "start")
			for round, e := range e.rounds(e.Rounds) {
				done := e.waitInRound(round, v)
				v = e.update(v, strconv.Itoa(round))
				e.awaitVersion(done, v)
			}
		},
	},
	{
		Name:      "wait-sees-creation",
		Guarantee: waitSeesCreation,
		needs:     needsWatch,
		run: func(e *env) {
			key := e.key("k")
			for round, e := range e.rounds(e.Rounds) {
				done := e.waitInRound(round, version{key: key})
				v := e.create(key, strconv.Itoa(round))
				e.awaitVersion(done, v)
				e.delete(v)
			}
		},
	},
	{
		Name:      "wait-sees-deletion",
		Guarantee: waitReturns,
		needs:     needsWatch,
		run: func(e *env) {
			key := e.key("k")
			for round, e := range e.rounds(e.Rounds) {
				v := e.create(key, "one")
				done := e.waitInRound(round, v)
				e.delete(v)
				e.awaitError(done, lock.ErrNotFound)
			}
		},
	},
	{
		Name:      "wait-wakes-all",
		Guarantee: waitReturns,
		needs:     needsWatch,
		run: func(e *env) {
			v := e.create(e.key("k"), "one")
			e.wakeAll(e.waits(4*e.Parallel, v), v)
		},
	},
	{
		Name:      "wait-ignores-other-keys",
		Guarantee: waitReturns,
		needs:     needsWatch,
		run: func(e *env) {
			v, longer := e.create(e.key("k"), "one"), e.key("k/longer")
			waits := e.waits(2, v)
			for range e.Rounds {
				e.delete(e.create(longer, "x"))
			}
			e.settle(v.key)
			for _, done := range waits {
				if len(done) > 0 {
					w := <-done
					e.fatalf("Wait returned before its key was written, with %s at %q, error %v", show(w.record.Value), w.record.Revision, w.err)
				}
			}
			e.wakeAll(waits, v)
		},
	},
	{
		Name:      "wait-misses-nothing",
		Guarantee: waitReturns,
		needs:     needsWatch,
		run:       waitMissesNothing,
	},
	{
		Name:      "wait-cancel",
		Guarantee: waitEnds,
		needs:     needsWatch,
		run: func(e *env) {
			v := e.create(e.key("k"), "one")
			for round, e := range e.rounds(e.Rounds) {
				short, cancel := e.cancelable()
				onNothing, onKey := short.wait(round, version{key: e.key("nothing")}), short.waitInRound(round, v)
				cancel(errCanceled)
				e.at("waiting for a change").awaitError(onKey, errCanceled)
				e.at("waiting for a creation").awaitError(onNothing, errCanceled)
			}
		},
	},
	{
		Name:      "wait-canceled-context",
		Guarantee: waitEnds,
		needs:     needsWatch,
		run: func(e *env) {
			canceled, cancel := e.cancelable()
			cancel(errCanceled)
			e.awaitError(canceled.wait(0, e.create(e.key("k"), "one")), errCanceled)
		},
	},
	{
		Name:      "wait-cancel-spares-others",
		Guarantee: waitEnds,
		needs:     needsWatch,
		run: func(e *env) {
			v := e.create(e.key("k"), "one")
			for i := range 4 {
				short, cancel := e.cancelable()
				stays, leaves := e.wait(i, v), short.wait(i, v)
				e.settle(v.key)
				cancel(errCanceled)
				e.awaitError(leaves, errCanceled)
				v = e.update(v, "two")
				e.at("after another waiter left").awaitVersion(stays, v)
			}
		},
	},
	{
		Name:      "wait-no-goroutine-leak",
		Guarantee: waitEnds,
		needs:     needsWatch,
		run:       waitNoGoroutineLeak,
	},
}

func needsWatch(s lock.Store) string { return skipUnless(lock.CapabilitiesOf(s).Watch, "Watch") }

// waitResult is the result of a Wait.
type waitResult struct {
	record lock.Record
	err    error
}

// wait starts a Wait on handle i, or on the first handle if handle i is not a
// Watcher.
func (e *env) wait(i int, after version) <-chan waitResult {
	watcher, ok := e.handle(i).(lock.Watcher)
	if !ok {
		watcher = e.store.(lock.Watcher)
	}
	done := make(chan waitResult, 1)
	go func() {
		record, err := watcher.Wait(e.ctx, after.key, after.revision)
		done <- waitResult{record, err}
	}()
	return done
}

// waitInRound starts a Wait and lets it block. In every fourth round it lets it race with the next step instead.
func (e *env) waitInRound(round int, after version) <-chan waitResult {
	done := e.wait(round, after)
	if round%4 != 0 {
		e.settle(after.key)
	}
	return done
}

// waits starts n waits, and lets them block.
func (e *env) waits(n int, after version) (all []<-chan waitResult) {
	for i := range n {
		all = append(all, e.wait(i, after))
	}
	e.settle(after.key)
	return all
}

// settle makes it likely that earlier waits have blocked, without a fixed sleep: it
// makes a few requests and yields in between. It only makes the cases more
// sensitive; their correctness does not depend on it.
func (e *env) settle(key string) {
	for i := range 6 {
		_, _ = e.handle(i).Get(e.ctx, key)
		for range 50 {
			runtime.Gosched()
		}
	}
}

// await waits up to Options.Timeout for a Wait to return.
func (e *env) await(done <-chan waitResult) (w waitResult) {
	select {
	case w = <-done:
	case <-time.After(e.Timeout):
		e.fatalf("Wait did not return within %v", e.Timeout)
	}
	return w
}

// awaitVersion checks that a Wait returns the given version in time.
func (e *env) awaitVersion(done <-chan waitResult, v version) {
	w := e.await(done)
	e.must(w.err, "Wait")
	e.at("Wait").checkRecord(w.record, v)
}

// awaitError checks that a Wait returns the given error in time.
func (e *env) awaitError(done <-chan waitResult, want error) { e.want(want, e.await(done).err, "Wait") }

// wakeAll updates v, and checks that all waits return the new version.
func (e *env) wakeAll(waits []<-chan waitResult, v version) {
	v = e.update(v, "two")
	for i, done := range waits {
		e.at("waiter %d of %d", i+1, len(waits)).awaitVersion(done, v)
	}
}

// waitMissesNothing has one client write in bursts while the others follow with
// Wait. They may skip versions but must reach the last one, and Wait must never
// return the revision passed to it.
func waitMissesNothing(e *env) {
	first, last := e.create(e.key("k"), "0"), 4*e.Rounds
	e.clients(func(i int, e *env) {
		v := first
		if i == 0 {
			for n := 1; n <= last; n++ {
				v = e.update(v, strconv.Itoa(n))
				if n%5 == 0 {
					e.settle(v.key)
				}
			}
			return
		}
		for v.value != strconv.Itoa(last) {
			e := e.at("after version %s of %d", v.value, last)
			w := e.await(e.wait(i, v))
			e.must(w.err, "Wait")
			if w.record.Revision == v.revision {
				e.fatalf("Wait returned the unchanged revision %q", v.revision)
			}
			v.revision, v.value = w.record.Revision, string(w.record.Value)
		}
	})
}

// manyWaits is how many waits are canceled to detect a goroutine leak. It is well
// above the number of goroutines that a client library may start or stop for other
// reasons.
const manyWaits = 64

// waitNoGoroutineLeak counts the goroutines of the process. A store may share a few
// among all waits, so the first waits are not counted. A client library may also
// pool connections, more of them on a busy host, but only up to a limit. It is
// therefore a leak only if the count grows with the waits twice in a row.
func waitNoGoroutineLeak(e *env) {
	v := e.create(e.key("k"), "one")
	e.cancelWaits(2, v)
	var before, after int
	for range 2 {
		before = runtime.NumGoroutine()
		e.cancelWaits(manyWaits, v)
		after = e.goroutinesBelow(before + manyWaits/2)
		if after < before+manyWaits/2 {
			return
		}
	}
	e.fatalf("%d goroutines before, %d after %d waits were canceled, twice in a row", before, after, manyWaits)
}

// goroutinesBelow waits up to Options.Timeout for the number of goroutines to fall
// below n, and returns the number.
func (e *env) goroutinesBelow(n int) int {
	deadline := time.Now().Add(e.Timeout)
	for runtime.NumGoroutine() >= n && time.Now().Before(deadline) {
		time.Sleep(5 * time.Millisecond)
	}
	return runtime.NumGoroutine()
}

// cancelWaits starts n waits, and cancels them.
func (e *env) cancelWaits(n int, after version) {
	short, cancel := e.cancelable()
	waits := short.waits(n, after)
	cancel(errCanceled)
	for _, done := range waits {
		e.awaitError(done, errCanceled)
	}
}
