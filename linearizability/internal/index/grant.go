package index

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
)

// A Grant collects everything that a history records about one successful acquire and its lease.
//
// The fields of type *Call are never nil. A call that was not made, such as the Release of a grant
// that was never released, is a placeholder whose times are Never and whose events are -1.
type Grant struct {
	// ID is the number that the history gives the grant. The numbers start at 1.
	ID int64
	// Token is the fencing token, or 0 if the lock has no tokens.
	Token  uint64
	Client int
	Lock   *Lock
	Mode   history.Mode
	// AutoRenew reports whether the lock renews the lease by itself.
	AutoRenew bool

	// Acquire is the call that returned the grant.
	Acquire *Call
	// Release is the call that released the grant, whatever its result.
	Release *Call
	// Renewal is the last renewal that succeeded.
	Renewal *Call
	// Refusal is the first failed renewal that proves that the store no longer had the lease. A
	// failure proves that only if it came before the lease could expire by the holder's clock,
	// because a library may refuse to renew an expired lease without asking the store.
	Refusal *Call
	// Calls has all calls that act on the grant, in the order of their invokes. Acquire is not
	// among them.
	Calls []*Call
	// Holds has the grant's holds. There is one, unless the lease ended for its holder and then
	// became valid again. That happens, for example, if a renewal succeeds just after the lease has
	// expired by the holder's clock.
	Holds []*Hold
	// Sent is the earliest time at which the acquire may have taken effect. It is the time of the
	// invoke, unless the history records a later bound (see history.Event.NotBefore).
	Sent time.Duration
	// Extended is the earliest time at which the store may have started or last extended the lease.
	// It equals Sent at first, and each successful renewal advances it to when that renewal was sent.
	Extended time.Duration
	// Losses has the loss signals and failed renewals that came while the holder still relied on
	// the lease. The holder stops relying on it at the first expiry, loss signal, release or crash.
	Losses []Loss

	Ending
	Bounds
}

// A Loss is an event that tells a holder that its lease is lost: a loss signal or a failed renewal.
type Loss struct {
	// Event is the position of that event in the history.
	Event int
	// Extended is the value that Grant.Extended had at the time of the event.
	Extended time.Duration
}

// Ending has the times at which a grant ended for its holder, other than by a release. Each time is
// Never if the grant did not end in that way. If the lease becomes valid again, Expire and Lost are
// reset to Never.
type Ending struct {
	// Expire is when the lease expired by the holder's own clock.
	Expire time.Duration
	// Lost is when the lock signaled the loss to the holder. If the history gives only an interval
	// for the signal, Lost is the start of that interval.
	Lost time.Duration
	// LostEvent is the event of the loss signal. It is meaningful only if Lost is not Never.
	LostEvent int
	// Crash is when the client crashed. A crash after the release or the loss signal does not
	// count.
	Crash time.Duration
	// Closed is when the client was closed, if the lease had expired by then but the holder had not
	// yet got a loss signal. The lock need not send that signal after the close.
	Closed time.Duration
}

// Bounds say how early a grant may have ended in the store, possibly without its holder's
// knowledge. They are not recorded, but derived from the whole history by Index.deriveExpiries.
//
// Several of the fields concern retakes. In a retake, a client acquires a lock that it already
// holds, and gets a second grant for the lease that it already has. Releasing either grant may then
// end both. Retakes are assumed to be possible unless the lock promises NoRetake.
type Bounds struct {
	// Expiry is the earliest time at which the lease may have ended, other than by the release of
	// this grant. Normally it is Extended plus the shortest lease that the lock promises
	// (history.Promises.ShortestLease). Tampering, a retake or the release of another grant of the
	// same lease can make it earlier.
	Expiry time.Duration
	// Retaken is the earliest time at which the client may have retaken the lease, or Never.
	Retaken time.Duration
	// Kept is the time until which the client certainly had the lock, either through this grant or
	// through a retake. Kept can be later than Expiry. For example, c0 retakes its lease. From then
	// on the lease may count as the second grant's, so the Expiry of the first grant is the time of
	// the retake. But c0 has had the lock throughout. Kept is 0 if the lock promises NoRetake.
	Kept time.Duration
	// KeptMode is the time until which the client certainly had the lock in the mode of this grant.
	// It is earlier than Kept if the client may have retaken the lease in shared mode, which lets
	// other readers in.
	KeptMode time.Duration
	// Tampered is the first time, at or after Extended, at which something other than a client
	// changed the lock's record. It is Never if there is no such time.
	Tampered time.Duration
	// Rank is the fencing token, if that can be used to order this grant among the lock's other
	// grants. It is 0 if the lock promises no tokens. It is also 0 for a grant that may have come
	// after tampering, because tampering may reset the tokens.
	Rank uint64

	// Reacquired means that this grant may itself be a retake of a lease that the client already
	// had.
	Reacquired bool
	// Merged means that a call of this grant (its acquire, a renewal or its release) may have
	// returned after a retake. The result of that call then proves nothing about this grant. For
	// example, c0 loses the lease of grant 1 unnoticed, acquires again, and gets grant 2. The release
	// of grant 1 then succeeds, but only because c0 has the lock again.
	Merged bool
	// MayEndEarly means that tampering or another call of the same client may have ended the lease
	// before the release of this grant did.
	MayEndEarly bool
	// Doubt is the reason why the grant may have ended before it expired or was released, such as
	// tampering or a retake. It is NotExempt if there is no such reason.
	Doubt Exemption
}

// LastHold returns the last of g.Holds.
func (g *Grant) LastHold() *Hold { return g.Holds[len(g.Holds)-1] }

// GivenUp returns when the holder invoked the release of g or crashed, or Never if it did neither.
func (g *Grant) GivenUp() time.Duration { return min(g.Release.From, g.Crash) }

// HandsOffTo reports whether the lock passed from g to the next grant by a hand-off: the release of g
// succeeded, and began while the next holder was waiting.
func (g *Grant) HandsOffTo(next *Grant) bool {
	return g.Mode.Excludes(next.Mode) && g.Release.Succeeded() && next.Acquire.Overlaps(g.Release.From, g.Release.From)
}

// CallsOf returns the calls on g that have one of the given operations.
func (g *Grant) CallsOf(ops ...history.Op) (calls []*Call) {
	for _, k := range g.Calls {
		if slices.Contains(ops, k.Op) {
			calls = append(calls, k)
		}
	}
	return calls
}

// LastSuccess returns the last call on g that has the operation op and had succeeded by the given
// time, or nil if there is no such call.
func (g *Grant) LastSuccess(op history.Op, by time.Duration) *Call {
	for _, k := range slices.Backward(g.Calls) {
		if k.Op == op && k.Succeeded() && k.To <= by {
			return k
		}
	}
	return nil
}

// A Hold is an interval in which a client certainly considered itself the holder of a lock. A grant
// has several holds if its lease ended and became valid again.
//
// The history shows no grants for a replica. Package timeline gives a replica a hold for each
// interval in which the replica works.
type Hold struct {
	// Span is half-open: the client no longer holds the lock at To. To is Never if the hold
	// outlasted the history.
	Span
	// Acquire is the span of the acquire that gave the grant. A replica has no visible acquire, so
	// the span runs from the replica's start, or its previous unit of work, until the hold begins.
	Acquire Span
	Client  int
	Lock    string
	Mode    history.Mode
	// Grant is the grant that the hold belongs to. For a replica it points to a zero Grant.
	Grant *Grant
	// Token is the fencing token, or 0 if it is unknown. It is unknown after a lease has become
	// valid again, because the library may have taken a new lease.
	Token uint64
	// Began and Ended are the events that began and ended the hold. Ended is -1 if the hold
	// outlasted the history.
	Began, Ended int
	// EndOp is the operation of the event that ended the hold: OpRelease, OpExpire, OpLost or
	// OpCrash. It is zero if the hold did not end, and for a replica.
	EndOp history.Op
	// Known is when the holder certainly knew that the hold had ended, or Never. It usually equals
	// To. But the history may give only an interval for a loss signal, such as the time between two
	// polls of the lease. To is then the start of that interval, and Known is its end.
	Known time.Duration
	// Confirmed is when the holder last asked whether its lease was valid and was told that it was.
	// It is 0 if the holder never got that answer.
	Confirmed time.Duration
	// Confirmation is the event of that answer. It is meaningful only if Confirmed is not 0.
	Confirmation int
	// Units has the time of each unit of work of a replica. It is nil for other clients.
	Units []time.Duration

	// position is the index of the hold in Lock.Holds.
	position int
}

// ExpiredWhenGranted reports whether the lease had already expired or been lost when the acquire
// returned. The hold is then empty, because the client never considered itself the holder.
func (h *Hold) ExpiredWhenGranted() bool {
	return h.From == h.To && (h.EndOp == history.OpExpire || h.EndOp == history.OpLost)
}

// Excludes reports whether h and other belong to different clients and cannot share the lock,
// because at least one of them is exclusive.
func (h *Hold) Excludes(other *Hold) bool {
	return h.Client != other.Client && h.Mode.Excludes(other.Mode)
}

// Later returns the holds of the same lock that began after h. It must not be called on the hold of
// a replica, for which h.Grant.Lock is nil.
func (h *Hold) Later() []*Hold { return h.Grant.Lock.Holds[h.position+1:] }
