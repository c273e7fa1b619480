package index

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
)

// Grant collects everything that a history records about one successful acquire. What did not
// happen has the time Never, and a call that was not made has neither a time nor events.
type Grant struct {
	ID        int64
	Token     uint64
	Client    int
	Lock      *Lock
	Mode      history.Mode
	AutoRenew bool

	Acquire, Release *Call
	// Renewal is the last renewal that succeeded, and Refusal the first whose failure proves the loss.
	Renewal, Refusal *Call
	// Calls are all calls on the grant.
	Calls []*Call
	// Holds has more than one element if the lease ended and became valid again.
	Holds []*Hold
	// Sent is the earliest time at which the acquire may have taken effect. Extended is the same for the
	// last call that definitely extended the lease: the acquire or a successful renewal.
	Sent, Extended time.Duration
	// Losses are the reports of its loss that came before any other sign of its end.
	Losses []Loss

	Ending
	Bounds
}

// A Loss is a loss signal or a failed renewal.
type Loss struct {
	Event int
	// Extended is what Grant.Extended was at that time.
	Extended time.Duration
}

// Ending has the times at which a grant ended for its holder, other than by a release.
type Ending struct {
	// Expire is its expiry by the holder's clock, and Lost the earliest time of its loss signal.
	Expire, Lost time.Duration
	// LostEvent is that signal, if there was one.
	LostEvent int
	// Crash is when its client crashed, unless that had released it or had been told of its loss.
	Crash time.Duration
	// Closed is when its client was closed after Expire.
	Closed time.Duration
}

// Bounds say how early a grant may have ended in the store. They follow from the whole history.
type Bounds struct {
	// Expiry is the earliest time at which it may have expired.
	Expiry time.Duration
	// Retaken is when its client may have reacquired the same lease.
	Retaken time.Duration
	// Kept is the earliest time at which its client may have freed the lock, whichever of its grants
	// it held it by, and KeptMode that at which it may have freed or shared it. Both are 0 with NoRetake.
	Kept, KeptMode time.Duration
	// Tampered is the first external modification of the record after the last extension.
	Tampered time.Duration
	// Rank is the token if that orders the grant among the others, and otherwise 0. It does if tokens are
	// promised, until an external modification of the record resets them.
	Rank uint64

	Reacquired  bool      // the client may have held this lease already
	Merged      bool      // it may have been retaken before its last response
	MayEndEarly bool      // something other than its own release may have ended it
	Doubt       Exemption // why it may have ended before both its expiry and its release
}

// LastHold returns the last of g.Holds.
func (g *Grant) LastHold() *Hold { return g.Holds[len(g.Holds)-1] }

// GivenUp returns when the holder released g or crashed.
func (g *Grant) GivenUp() time.Duration { return min(g.Release.From, g.Crash) }

// CallsOf returns the calls on g that have one of the given operations.
func (g *Grant) CallsOf(ops ...history.Op) []*Call {
	return slices.DeleteFunc(slices.Clone(g.Calls), func(k *Call) bool { return !slices.Contains(ops, k.Op) })
}

// LastSuccess returns the last call on g with an operation that had succeeded by a time, or nil.
func (g *Grant) LastSuccess(op history.Op, by time.Duration) *Call {
	for _, k := range slices.Backward(g.Calls) {
		if k.Op == op && k.Succeeded() && k.To <= by {
			return k
		}
	}
	return nil
}

// A Hold is the half-open interval in which a client certainly considered itself the holder of a lock.
// One grant has several if its lease became valid again. A replica holds the lock while it works.
type Hold struct {
	Span
	// Acquire is the call that began it. For a replica it begins with its start, or its previous unit of work.
	Acquire Span
	Client  int
	Lock    string
	Mode    history.Mode
	Grant   *Grant // empty for a replica
	Token   uint64
	// Began and Ended are the indexes of its first and last events. Ended is -1 if it outlasted the history.
	Began, Ended int
	// EndOp is what ended it, and Known when its holder certainly knew that, or Never.
	EndOp history.Op
	Known time.Duration
	// Confirmed is when its holder last asked whether it is valid and was told so, or 0. Confirmation is that event.
	Confirmed    time.Duration
	Confirmation int
	// Units has the time of each unit of work of a replica.
	Units []time.Duration

	position int // among the holds of its lock
}

// ExpiredWhenGranted reports whether the lease had ended when it was granted, so that h is no hold at all.
func (h *Hold) ExpiredWhenGranted() bool {
	return h.From == h.To && (h.EndOp == history.OpExpire || h.EndOp == history.OpLost)
}

// Excludes reports whether two holds of different clients cannot have one permit together.
func (h *Hold) Excludes(other *Hold) bool {
	return h.Client != other.Client && h.Mode.Excludes(other.Mode)
}

// Later returns the holds of its lock that began after h, which must not be that of a replica.
func (h *Hold) Later() []*Hold { return h.Grant.Lock.Holds[h.position+1:] }
