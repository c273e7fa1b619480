package executor

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
)

// Queries asks holders whether their leases are still valid, and so puts the answers into the history.
// It is not safe for concurrent use.
//
// A library may answer such a query by sending a request to the store. In the log of requests, that
// request could be mistaken for a renewal. So a holder is asked only if its answer matters. A holder
// with a call in progress is never asked.
type Queries struct {
	// Every is the interval between regular queries.
	Every time.Duration
	// DeadlinesMove reports that renewals in the background may move the deadline of a lease.
	DeadlinesMove bool
	// Next is the time of the next regular query. Set it to 0 to make one due.
	Next time.Duration
	// grants is the number of grants that Ask saw when it last asked.
	grants int
}

// Ask queries those of the given acquires whose answers matter. It does nothing unless q.Next has come, or
// there has been a new grant since it last asked. faulted says whether a fault has fired, and hit whether one
// has hit a certain client.
func (q *Queries) Ask(now time.Duration, all []*Acquisition, faulted bool, hit func(client int) bool) {
	grants := 0
	last := time.Duration(0)
	for _, a := range all {
		if s := a.Status(); s.Granted > 0 {
			grants++
			last = max(last, s.Granted)
		}
	}
	due := now >= q.Next
	if due {
		q.Next = now + q.Every
	} else if grants == q.grants {
		return
	}
	q.grants = grants
	for _, a := range all {
		s := a.Status()
		if s.State != Holding || s.Busy {
			continue
		}
		// Once a fault has fired, query every holder regularly. Before that, only a lease whose deadline
		// may move needs regular queries. Without them, the history would not show the new deadline.
		regularly := faulted || s.Validity > 0 && q.DeadlinesMove
		// The order in which acquires return may differ from the order of the grants in the store. For
		// example, the store grants c0 the lock, and a fault delays the reply. The lease expires, and c1
		// is granted the lock. Then the reply arrives, and the grant of c0 seems to be the last. So after
		// a fault, assume that another client's grant has followed if it came after the acquire began.
		late := faulted && hit(s.Client) && slices.ContainsFunc(all, func(b *Acquisition) bool {
			return b.Status().Client != s.Client && b.Status().Granted > s.Asked
		})
		// A holder is overtaken if another grant has followed its own. Always query such a holder,
		// because the answer shows whether two clients believe that they have the lock.
		overtaken := s.Granted < last || late
		if overtaken || due && regularly {
			a.Call(history.OpAsk)
		}
	}
}
