package backendtest

import (
	"runtime"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/lock"
)

var readCases = []Case{
	{
		Name:      "reads-see-acknowledged-writes",
		Guarantee: getIsCurrent,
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
		Guarantee: getIsCurrent,
		run:       noStaleReads,
	},
}

// noStaleReads has one client write increasing numbers while the others read. A
// reader loads acknowledged before each Get, so the value must be at least that.
// After each write, the writer waits for Parallel reads to finish. There are fewer
// readers than that, each with at most one read in flight, so at least one of those
// reads began after the write. The writer also reads at once, while older reads are
// still in flight, because a store may answer it with one of those.
func noStaleReads(e *env) {
	key := e.key("k")
	v := e.create(key, "0")
	var acknowledged, reads atomic.Int64
	var finished atomic.Bool
	write := func() {
		for n := 1; n <= 4*e.Rounds; n++ {
			v = e.update(v, strconv.Itoa(n))
			acknowledged.Store(int64(n))
			e.checkStored(v)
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

// advance takes a key one step further through handle i. The steps are create, update and delete, over and over.
func (e *env) advance(i int, v version) version {
	switch v.value {
	case "":
		return e.write(i, v, "created")
	case "created":
		return e.write(i, v, "updated")
	}
	e.must(e.handle(i).Delete(e.ctx, v.key, v.revision), "delete with the current revision")
	return version{key: v.key}
}

// readsThroughNewConnections opens more and more stores, because a server may give only some of its clients a replica.
// The newest store writes, and then all of them read.
func (s server) readsThroughNewConnections(e *env) {
	v := e.create(e.key("k"), "created")
	stores := []lock.Store{e.store}
	for range e.Parallel {
		newest, closeStore := s.connect(e, s.address)
		defer closeStore()
		stores = append(stores, newest)
		e.at("the first read of a new store").through(newest).checkRead(0, v)
		for range 4 { // not a multiple of three, so that new stores meet each kind of write
			v = e.through(newest).advance(0, v)
			for i, store := range stores {
				e.at("store %d of %d", i+1, len(stores)).through(store).checkRead(0, v)
			}
		}
	}
}

// The pauses of readsAfterPauses double from the shortest to the longest.
const (
	shortestPause = longestPause >> 11
	longestPause  = 16 * time.Second
)

// readsAfterPauses looks for a store that trusts a cache or a replica once a key, a connection or the server has been
// idle. Nothing is sent during a pause. The keys of earlier pauses are read again, so their last writes grow older still.
func readsAfterPauses(e *env) {
	var written []version
	for round, pause := 0, shortestPause; pause <= longestPause; round, pause = round+1, 2*pause {
		for _, steps := range []int{3, 1, 2} {
			for writer := range 2 {
				v := version{key: e.key(strconv.Itoa(len(written)))}
				for range steps {
					e.checkStored(v) // a cache now has the version that is about to be replaced
					v = e.advance(writer, v)
				}
				written = append(written, v)
			}
		}
		e.sleep(pause)
		for _, v := range slices.Backward(written) {
			for i := range 2 {
				reader := (round + i) % 2
				e.at("after a pause of %v: handle %d", pause, reader).checkRead(reader, v)
			}
		}
	}
}
