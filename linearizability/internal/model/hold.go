// Package model defines how a correct lock behaves when its operations happen one at a time. It asks
// porcupine (github.com/anishathalye/porcupine), a linearizability checker, whether the recorded
// behavior of a real lock fits that definition.
//
// The input is a set of holds. A [Hold] is one client's possession of a lock, with an interval in
// which it began and an interval in which it ended. The holds are linearizable if one instant can be
// chosen in each interval so that a correct lock allows the resulting order of operations. If they
// are not linearizable, a few of them are usually enough to show it. Those few are called a
// conflict. All times are true times: they count from the start of the run, and do not depend on any
// client's clock.
//
// In this package, a model is a definition of a correct lock, and a step is one operation on a
// model, such as the acquire or the end of a hold.
//
// There are two models. [Lock] checks mutual exclusion. [Lease] also checks reports. A report is a
// response that names a client as the holder, such as "refused, c0 has the lock". In both models, a
// writer is an exclusive holder and a reader is a shared holder, and a permit is room for one writer
// or for any number of readers. A semaphore has several permits.
//
// An indeterminate acquire is one whose outcome is unknown, for example because its reply was lost.
// Reports and indeterminate acquires are represented as holds too; see [HoldKind]. A hold or an
// acquire explains a report if it gives the named client the lock at the time of the report.
//
// The package knows nothing about histories, faults or promises. Its callers turn those into holds.
// Begin with [Hold] and [Lock], and then read [Conflict], which runs porcupine.
package model

import (
	"fmt"
	"time"

	"github.com/anishathalye/porcupine"
)

// Never is the time of something that does not happen. It is later than every event.
const Never = time.Duration(1) << 62

// An Interval is the closed interval of true time in which an operation took effect.
type Interval struct{ From, To time.Duration }

// At returns the interval of one instant.
func At(t time.Duration) Interval { return Interval{t, t} }

// A Hold is one client's possession of a lock. The lock was acquired at some instant in the
// interval Acquire. It was given up or expired at some instant in the interval End, whose upper
// bound may be Never.
type Hold struct {
	// ID identifies the hold. The caller chooses it, and uses it to recognize the hold in a result.
	ID int
	// Kind says what is known about the hold.
	Kind HoldKind
	// Client is the index of the client that has the hold.
	Client int
	// Shared is true for a reader and false for a writer.
	Shared bool
	// Token is the fencing token of the hold, or 0 if the token is unknown.
	Token uint64
	// Acquire is the interval in which the client got the lock.
	Acquire Interval
	// End is the interval in which the client stopped having the lock.
	End Interval

	// Reacquired means that the acquire may have returned a lease that the client already had. The
	// hold may then repeat that lease's token instead of having a greater token.
	Reacquired bool
	// Gap is a part of the interval End in which the hold cannot have ended. There is no gap unless
	// Gap.From is before Gap.To. Only [Lease] uses Gap.
	//
	// For example, c0 sends a release and gets no reply. The request can reach the store only until
	// 2s, and c0's lease cannot expire before 5s. So the hold ends either by 2s or from 5s on, and
	// the gap is from 2s to 5s.
	Gap Interval
}

// HoldKind says what is known about a hold. [Lock] accepts only Granted holds, and [Lease] accepts all
// kinds.
type HoldKind uint8

// The kinds of holds.
const (
	// Granted means that an acquire succeeded.
	Granted HoldKind = iota
	// Indeterminate means that an acquire has an unknown outcome, for example because its reply was
	// lost. The client may never have had the lock. If it did get the lock, it may have lost it
	// again at any time.
	Indeterminate
	// Reported means that a response, such as a refused acquire, named Hold.Client as the holder.
	// Such a report is not a real hold. It says that this client had the lock at some instant in
	// Hold.Acquire, which is true only if another hold of the client includes that instant.
	Reported
)

// excludes reports whether h and other cannot share a permit. Only two readers can share a permit.
func (h *Hold) excludes(other *Hold) bool { return !h.Shared || !other.Shared }

// A Model defines how a correct lock behaves when its operations happen one at a time. [Lock] and
// [Lease] implement it.
type Model interface {
	// encode returns the model in the form that porcupine needs, and the operations that stand for
	// the holds.
	encode(holds []*Hold) (porcupine.Model, []porcupine.Operation)
}

// A step is one thing that happens to a hold, such as its acquire or its end. Porcupine passes
// steps to the model as the inputs of operations.
type step struct {
	// verb says what happens, such as "acquires" or "ends". There are further verbs in lease.go.
	verb string
	*Hold
	// turn orders the step among other steps that happen at the same instant.
	turn turn
}

// A turn is the place of a step among the steps at the same instant. It has nothing to do with a
// client's turn in a random run.
//
// Porcupine would try simultaneous steps in every order, which is slow. Often only one order needs
// to be tried, because no other order can be legal unless that one is. For example, if c0's hold
// ends at the instant at which c1's begins, it is enough to try c0's end first. The function
// withoutTies applies the turns.
type turn int8

const (
	first   turn = -1 // before the other steps at that instant
	anyTurn turn = 0  // porcupine tries every order
	last    turn = 1  // after the other steps at that instant
)

// The verbs that both models have. Porcupine's visualization shows them as text.
const (
	acquires = "acquires"
	ends     = "ends"
)

// operation returns the porcupine operation for a step of h that takes effect at some instant in
// the given interval.
func operation(verb string, h *Hold, during Interval, turn turn) porcupine.Operation {
	// Let porcupine try every order in two cases:
	//   - A granted hold may end as early as it begins. Its acquire and its end may then be at the
	//     same instant, and a fixed order could put the end before the acquire, which is illegal.
	//   - The step's interval is longer than an instant. Turns order only steps at one instant.
	if h.Kind == Granted && h.End.From <= h.Acquire.To || during.From < during.To {
		turn = anyTurn
	}
	return porcupine.Operation{
		ClientId: h.Client,
		Input:    step{verb, h, turn},
		Call:     int64(during.From),
		Return:   int64(during.To),
	}
}

// String describes the step for the visualization, as in "c1 acquires -> token 7".
func (s step) String() string {
	text := fmt.Sprintf("c%d %s", s.Client, s.verb)
	if s.Shared {
		text += " (shared)"
	}
	if s.verb == acquires && s.Token != 0 {
		text += fmt.Sprintf(" -> token %d", s.Token)
	}
	return text
}

// describeHolders describes a lock with the given holders, as in "free" or "held by c0 c2".
func describeHolders(holds []*Hold) string {
	if len(holds) == 0 {
		return "free"
	}
	text := "held by"
	for _, h := range holds {
		text += fmt.Sprintf(" c%d", h.Client)
	}
	return text
}
