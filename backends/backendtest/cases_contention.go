package backendtest

import (
	"errors"
	"runtime"
	"strconv"
	"sync/atomic"

	"github.com/lockproof/lockproof/lock"
)

var contentionCases = []Case{
	{
		Name:      "one-creator-wins",
		Guarantee: "Exactly one of several concurrent creates of a key succeeds; the others fail with ErrConflict.",
		run:       oneCreatorWins,
	},
	{
		Name:      "one-winner-per-revision",
		Guarantee: "Exactly one of several concurrent updates and deletes of the same revision succeeds.",
		run:       oneWinnerPerRevision,
	},
	{
		Name:      "no-lost-update",
		Guarantee: "Concurrent read-modify-write increments are never lost.",
		run: func(e *env) {
			key := e.create(e.key("counter"), "0").key
			e.clients(func(i int, e *env) {
				for range e.Rounds {
					e.increment(i, key)
				}
			})
			if got, want := e.number(e.get(0, key)), e.Parallel*e.Rounds; got != want {
				e.fatalf("%d increments were acknowledged, the counter is %d", want, got)
			}
		},
	},
	{
		Name:      "reads-see-acknowledged-writes",
		Guarantee: "A Get that begins after a write was acknowledged returns that write or a later one, through any handle.",
		run: func(e *env) {
			v := e.create(e.key("k"), "0")
			for round, e := range e.rounds(4 * e.Rounds) {
				v = e.write(round, v, strconv.Itoa(round))
				e.checkStored(v)
			}
		},
	},
	{
		Name:      "no-stale-reads",
		Guarantee: "During concurrent writes, Get never returns a version older than one acknowledged before it began.",
		run:       noStaleReads,
	},
}

func oneCreatorWins(e *env) {
	for round, e := range e.rounds(e.Rounds) {
		key := e.key("k" + strconv.Itoa(round))
		winners := make(chan version, e.Parallel)
		e.clients(func(i int, e *env) {
			revision, err := e.handle(i).CompareAndSwap(e.ctx, key, "", []byte(strconv.Itoa(i)))
			if !errors.Is(err, lock.ErrConflict) {
				e.must(err, "create")
			}
			if revision != "" {
				winners <- version{key, revision, strconv.Itoa(i)}
			}
		})
		if len(winners) != 1 {
			e.fatalf("%d clients succeeded, want one", len(winners))
		}
		e.checkStored(<-winners)
	}
}

func oneWinnerPerRevision(e *env) {
	for round, e := range e.rounds(e.Rounds) {
		v := e.create(e.key("k"+strconv.Itoa(round)), "old")
		var deleted, updated atomic.Int64
		e.clients(func(i int, e *env) {
			var err error
			succeeded := &updated
			if i%3 == 2 {
				succeeded = &deleted
				err = e.handle(i).Delete(e.ctx, v.key, v.revision)
			} else {
				err = e.tryWrite(i, v.key, v.revision)
			}
			switch {
			case err == nil:
				succeeded.Add(1)
			case succeeded == &deleted && errors.Is(err, lock.ErrNotFound):
			default:
				e.want(lock.ErrConflict, err, "a write that lost")
			}
		})
		if deleted.Load()+updated.Load() != 1 {
			e.fatalf("%d updates and %d deletes of one revision succeeded, want one in total", updated.Load(), deleted.Load())
		}
		_, err := e.store.Get(e.ctx, v.key)
		if gone := errors.Is(err, lock.ErrNotFound); gone != (deleted.Load() == 1) {
			e.fatalf("%d delete succeeded, but afterwards get returned %v", deleted.Load(), err)
		}
	}
}

// number returns the value of a counter.
func (e *env) number(counter lock.Record) int {
	n, err := strconv.Atoi(string(counter.Value))
	e.must(err, "the counter")
	return n
}

// increment adds one to a counter through handle i, retrying on conflicts.
func (e *env) increment(i int, key string) {
	for {
		record := e.get(i, key)
		runtime.Gosched() // invite a conflict
		_, err := e.handle(i).CompareAndSwap(e.ctx, key, record.Revision, []byte(strconv.Itoa(e.number(record)+1)))
		if err == nil {
			return
		}
		e.want(lock.ErrConflict, err, "an update that lost")
	}
}

// noStaleReads has one client write increasing numbers while the others read. A
// reader loads acknowledged before each Get, so the value must be at least that.
// After each write, the writer waits for Parallel reads to finish. There are fewer
// readers than that, each with at most one read in flight, so at least one of those
// reads began after the write.
func noStaleReads(e *env) {
	key := e.key("k")
	v := e.create(key, "0")
	var acknowledged, reads atomic.Int64
	var finished atomic.Bool
	write := func() {
		for n := 1; n <= e.Rounds; n++ {
			v = e.update(v, strconv.Itoa(n))
			acknowledged.Store(int64(n))
			for goal := reads.Load() + int64(e.Parallel); reads.Load() < goal && !finished.Load(); {
				runtime.Gosched()
			}
		}
	}
	e.clients(func(i int, e *env) {
		defer finished.Store(true) // the first client to end stops the others
		if i == 0 {
			write()
			return
		}
		for !finished.Load() {
			atLeast := int(acknowledged.Load())
			if n := e.number(e.get(i, key)); n < atLeast {
				e.fatalf("write %d was acknowledged before the read began, which returned %d", atLeast, n)
			}
			reads.Add(1)
		}
	})
}
