package backendtest

import (
	"errors"
	"runtime"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/lock"
)

var contentionCases = []Case{
	{
		Name:      "one-creator-wins",
		Guarantee: callsAreAtomic,
		run:       oneCreatorWins,
	},
	{
		Name:      "one-winner-per-revision",
		Guarantee: callsAreAtomic,
		run:       oneWinnerPerRevision,
	},
	{
		Name:      "no-lost-update",
		Guarantee: callsAreAtomic,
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
}

func oneCreatorWins(e *env) {
	for round, e := range e.rounds(e.Rounds) {
		key := e.key("new" + strconv.Itoa(round))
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
			if (i+round/3)%2 < round%3 { // none, half or all of the clients delete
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

// racingTime is for how long manyRaces goes on, unless it has done enough before.
const racingTime = 3 * time.Second

// manyRaces repeats the races, because a server may have only an instant between its check and its write.
func manyRaces(e *env) {
	start := time.Now()
	for n := 0; n < 40 && time.Since(start) < racingTime; n++ {
		e := e.at("series %d", n)
		e.id += "-" + strconv.Itoa(n)
		oneCreatorWins(e)
		oneWinnerPerRevision(e)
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
