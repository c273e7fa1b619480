package backendtest

import (
	"context"
	"slices"
	"sync"

	"github.com/lockproof/lockproof/lock"
)

// An Opener returns a store with connections of its own, all of them to address, and a function that closes it.
// The context ends when the Opener returns.
type Opener func(ctx context.Context, address string) (store lock.Store, closeStore func(), err error)

// ExtendedCases returns the cases that open stores of their own, or take long. Run them after [Cases], on a store
// with the same data. They take about a minute, and have up to 24 further stores open at a time.
//
// Most of them break a connection during a call, and compare the result of the call with what became of the key. For
// that they give open the address of a proxy, which forwards to the server at address. If address is empty, the store
// has no network, and only the cases that look for races and stale reads remain.
func ExtendedCases(address string, open Opener) []Case {
	s := server{address, open, new(sync.Mutex)}
	races := Case{Name: "many-races", Guarantee: callsAreAtomic, Waits: racingTime, run: manyRaces}
	connections := Case{Name: "reads-through-new-connections", Guarantee: getIsCurrent, run: s.readsThroughNewConnections}
	pauses := Case{Name: "reads-after-pauses", Guarantee: getIsCurrent, Waits: 2 * longestPause, run: readsAfterPauses}
	if address == "" {
		return []Case{races, connections, pauses}
	}
	return slices.Concat([]Case{races, connections}, s.breakCases(), []Case{pauses, s.patientCase()})
}

// A server has the arguments of ExtendedCases.
type server struct {
	address string
	open    Opener
	// settingUp lets one trial at a time set up. Trials overlap to wait together, and not to load the server.
	settingUp *sync.Mutex
}

// connect opens a store at address, which is that of s or of a proxy.
func (s server) connect(e *env, address string) (store lock.Store, closeStore func()) {
	ctx, cancel := context.WithTimeout(e.ctx, e.Timeout)
	defer cancel()
	store, closeStore, err := s.open(ctx, address)
	e.under("").must(err, "open the store")
	return store, closeStore
}
