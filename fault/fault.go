package fault

import (
	"errors"
	"time"
)

// Fault is one effect on one target, and what triggers it. Its times are true time, regardless of any clock in the run.
type Fault struct {
	Effect Effect
	// Target is the index of a client, or Store. A network fault targets the client of the affected link.
	Target int
	Trigger
	// Duration is how long a fault of a Plan lasts. One that a script injects has none: the script ends it.
	Duration time.Duration
	// Amount is the size of the effect, in the unit that the comment of the Effect gives, or 0 if it has no size.
	Amount int64
}

// Store is the Target of faults of the store.
const Store = -1

// Trigger says when a fault fires: at Start, or at the requests since then that Nth, Every or Chance picks. At most
// one of those three is set. With Nth, the fault's Duration counts from when it fires, and otherwise from Start.
type Trigger struct {
	// Start is a time since the start of the run.
	Start time.Duration
	// Class and Op, if set, restrict the requests that count. Op is the name of a method of the
	// store, such as "CompareAndSwap", or of a command in the protocol of a real server. Its case does not matter.
	Class Class
	Op    string
	// Moment is where in a request a Partition, Pause or Crash fires. An effect on a message has its own.
	Moment Moment
	// Nth picks one request, counted from 1 in the order of sending.
	Nth int
	// Every picks all requests.
	Every bool
	// Chance is the probability, per mille, with which each request is picked.
	Chance int64
	// Idle makes the fault fire that long after the Nth or a later request, if no other has followed. This can
	// hit the end of a lease, which is one ttl after the last renewal.
	Idle time.Duration
}

// Class is a class of requests to the store.
type Class string

// The classes. Every client has the first three, and only an application the others.
const (
	Reads        Class = "reads"
	Writes       Class = "writes"
	Waits        Class = "waits" // for a record to change
	LockRequests Class = "lock"
	WorkRequests Class = "work"
	// ChosenRequests are those that a script picks when the fault is about to fire, perhaps by their replies. Nth counts them in that order.
	ChosenRequests Class = "chosen"
)

// AllRequests includes every class.
const AllRequests Class = ""

func classes() []Class {
	return []Class{Reads, Writes, Waits, LockRequests, WorkRequests, ChosenRequests}
}

// Includes reports whether c includes the requests of the class other.
func (c Class) Includes(other Class) bool { return c == AllRequests || c == other }

// OfApplication reports whether only the script of an application can tell the requests of c.
func (c Class) OfApplication() bool {
	return c == LockRequests || c == WorkRequests || c == ChosenRequests
}

// Moment is a point in the life of a request.
type Moment string

// The moments.
const (
	Before   Moment = "before"   // the process has decided to send the request, but has not
	Sent     Moment = "sent"     // the request has just left the process
	Applied  Moment = "applied"  // the store has executed it, but has not replied
	Answered Moment = "answered" // the reply has arrived, but the process has not seen it
)

func moments() []Moment { return []Moment{Before, Sent, Applied, Answered} }

// AtRequest reports whether f fires at requests, rather than at its Start.
func (f Fault) AtRequest() bool { return f.FiresAt() != "" }

// FiresAt returns the moment of a request at which f fires, or "".
func (f Fault) FiresAt() Moment {
	if f.Moment != "" {
		return f.Moment
	}
	return f.Effect.Info().at
}

// Repeats reports whether the fault can fire at more than one request.
func (t Trigger) Repeats() bool { return t.Every || t.Chance != 0 }

// End returns when f ends if it fires at its Start.
func (f Fault) End() time.Duration { return f.Start + f.Duration }

// Impact returns the kind of harm that f does, such as delaying messages or pausing a client.
func (f Fault) Impact() Impact { return f.Effect.Info().Impact }

// Span returns which Durations f can have in a plan. A fault that repeats always lasts for some time.
func (f Fault) Span() Span {
	if f.Repeats() {
		return Lasting
	}
	return f.Effect.Info().Span
}

// EndsAtOnce reports whether f is over once it has fired. Not every [Instant] fault is: the wait for a
// lost message goes on, and so does the harm of a broken contract.
func (f Fault) EndsAtOnce() bool {
	return f.Span() == Instant && !f.Effect.Info().Blocks && f.Impact() != BreaksContract
}

// UnsupportedError is the reason why a fault cannot be injected, in the simulator or on a real server.
type UnsupportedError string

// Error returns the reason.
func (u UnsupportedError) Error() string { return string(u) }

// Unwrap returns [errors.ErrUnsupported].
func (UnsupportedError) Unwrap() error { return errors.ErrUnsupported }
