// Package fence protects a resource from holders of a lock that have lost it.
//
// No lease lock can stop a process that checks its lease, is paused, and then writes
// after the lease has ended. The resource itself must reject it. Every grant of a lock
// has a greater fencing token than the one before, so the resource needs one rule: it
// rejects every access, reads included, whose token is smaller than the greatest that it
// has seen.
//
// Reads count because a holder writes what it has computed from them. If only writes
// were checked, an update would be lost here:
//
//	token 1   read 10 ---------- paused ----------> write 11
//	token 2                   read 10 ------------------------> write 11
//
// If the read with token 2 is checked, too, the write with token 1 is rejected.
//
// Guard applies the rule within one process, and Table in the transactions of an SQL
// database. Package linearizability checks the same rule as protected-effect-fenced.
// It is for exclusive locks.
package fence

import (
	"errors"
	"fmt"
	"sync"
)

// ErrStale reports that an access was rejected because its token is too small. Every
// *StaleError matches it.
var ErrStale = errors.New("stale fencing token")

// StaleError reports an access that was rejected.
type StaleError struct {
	// Token is the token of the access. 0 means no token and is always rejected.
	Token uint64
	// Newest is the greatest token seen before.
	Newest uint64
}

func (e *StaleError) Error() string {
	return fmt.Sprintf("stale fencing token %d: token %d has been seen", e.Token, e.Newest)
}

// Is makes a StaleError match ErrStale.
func (e *StaleError) Is(target error) bool { return target == ErrStale }

// Guard protects one resource of this process. The zero value is ready to use, and it is
// safe for concurrent use. It forgets the greatest token when the process ends: a
// resource that lives longer must store the token with its data, as Table does.
type Guard struct {
	mu     sync.RWMutex // held for reading during an access
	newest uint64
}

// Do calls access and returns its error, unless a greater token has been seen: then it
// returns a *StaleError. An access with a greater token than before waits until those in
// progress have returned, so access must not call Do of the same Guard. Accesses with
// the same token run concurrently.
func (g *Guard) Do(token uint64, access func() error) error {
	g.mu.RLock()
	if token > g.newest {
		g.mu.RUnlock()
		g.raise(token)
		g.mu.RLock()
	}
	defer g.mu.RUnlock()
	if token == 0 || token < g.newest {
		return &StaleError{Token: token, Newest: g.newest}
	}
	return access()
}

func (g *Guard) raise(token uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.newest = max(g.newest, token)
}
