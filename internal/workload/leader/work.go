package leader

// This file extends replica.Classifier for an application with a leader. It corrects the recorded
// units of work once the outcomes of their requests are known, and sorts requests into the classes at
// which faults are aimed.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

// A classifier decides which requests are work, and which are the lock's. Its methods in this package
// also find leases and releases in the requests.
type classifier struct {
	*replica.Classifier
	// The names of locks may contain secrets, such as a password from the application's environment.
	// This Redactor masks the secrets before the names go into the profile or the history.
	secrets *redact.Redactor
	// Kubernetes keeps a lock in an object called a Lease. maskedLeases has those names of Leases in
	// which a secret had to be masked. leaseName numbers them by their place in this list, because two
	// names may look the same once they are masked.
	maskedLeases []string
	// declaredLease is the length of the lease that the user has given with --ttl, or 0.
	declaredLease time.Duration
}

// withoutFalseWork removes from h the units of work that have turned out not to be work. The method
// modifies h, and returns the shortened history. A unit is removed in two cases:
//   - Its request was part of a transaction that was later rolled back. The outcome of the
//     request has then changed to wire.Refused, or to wire.Unknown if its connection has ended without a commit.
//   - Its request is one of the lock's requests. In the first run such a request can be taken for
//     work, because only the end of that run shows which requests are the lock's.
func (c *classifier) withoutFalseWork(h history.Events, requests []wire.Request) history.Events {
	// A unit of work is recorded with its request's client and time of sending, so those two values
	// identify the unit.
	wrong := map[history.Event]bool{}
	for _, q := range requests {
		if outcome := q.Outcome(); outcome == wire.Refused || outcome == wire.Unknown || c.IsLockRequest(q) {
			wrong[history.Event{At: int64(q.Sent), Op: history.OpWork, Client: q.Client}] = true
		}
	}
	return slices.DeleteFunc(h, func(e history.Event) bool { return wrong[history.Event{At: e.At, Op: e.Op, Client: e.Client}] })
}

// completeWork sets the Delay of each unit of work in h that is a request, and lets its Detail say what the
// request does; see wire.Request.Gloss. The delay is the time from the sending of the request until it took
// effect, which in a transaction is at the commit.
//
// For example, c0 sends a write while it leads, and a fault holds the write up until c1 has taken
// over. The unit has the time of its sending, so only its delay shows the checker that it came late.
func (c *classifier) completeWork(h history.Events, requests []wire.Request) {
	attempts := map[history.Event]wire.Request{}
	for _, q := range requests {
		if c.Attempts(q) {
			attempts[history.Event{At: int64(q.Sent), Op: history.OpWork, Client: q.Client}] = q.Glossed()
		}
	}
	for i, e := range h {
		if q, ok := attempts[history.Event{At: e.At, Op: e.Op, Client: e.Client}]; ok {
			h[i].Delay = max(q.Sent, q.Delivered, q.TookEffect()) - q.Sent
			h[i].Detail = c.secrets.String(q.Text + replica.Arrow + q.Reply)
		}
	}
}

// classOf returns the class of q, which decides whether a fault that is aimed at one class hits q.
// Every request that is not the lock's is in fault.WorkRequests, even if it is no unit of work,
// because a request such as a read still serves the work.
func (c *classifier) classOf(q wire.Request) fault.Class {
	if c.IsLockRequest(q) {
		return fault.LockRequests
	}
	return fault.WorkRequests
}

// traffic reports which classes of requests a client has sent between the times "from" and "to". It
// ignores requests that only maintain a connection.
func (c *classifier) traffic(requests []wire.Request, client int, from, to time.Duration) history.Traffic {
	sent := map[fault.Class]bool{}
	for _, q := range requests {
		within := from < q.Sent && q.Sent < to
		if q.Client == client && within && !q.Background {
			sent[c.classOf(q)] = true
		}
	}
	return history.Traffic{Lock: sent[fault.LockRequests], Work: sent[fault.WorkRequests]}
}
