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
	// Amount is the size of the effect, in its Info.Unit.
	Amount int64
}

// Store is the Target of faults of the store.
const Store = -1

// Trigger says when a fault fires: at Start, or at the requests since then that Nth, Every or Chance picks. At most
// one of those three is set. With Nth, the fault's Duration counts from when it fires, and otherwise from Start.
type Trigger struct {
	// Start is a time since the start of the run.
	Start time.Duration
	// Class and Op, if set, restrict the requests that count. Op is an operation as in wire.Request.
	Class Class
	Op    string
	// Moment is where in a request an effect with Info.Moments fires. An effect on a message has its own.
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

// The classes. The simulator and a lock.Store have the first three, and an application the others.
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

// OfApplication reports whether only the script of an application can tell the requests of c.
func (c Class) OfApplication() bool {
	return c == LockRequests || c == WorkRequests || c == ChosenRequests
}

// Has reports whether c includes the requests of other.
func (c Class) Has(other Class) bool { return c == AllRequests || c == other }

// AtRequest reports whether f fires at requests, rather than at its Start.
func (f Fault) AtRequest() bool { return f.FiresAt() != "" }

// FiresAt returns the moment of a request at which f fires, or "".
func (f Fault) FiresAt() Moment {
	if f.Moment != "" {
		return f.Moment
	}
	return Describe(f.Effect).At
}

// Repeats reports whether the fault can fire at more than one request.
func (t Trigger) Repeats() bool { return t.Every || t.Chance != 0 }

// Span says which Durations f can have in a plan.
func (f Fault) Span() Span {
	if f.Repeats() {
		return Lasting
	}
	return Describe(f.Effect).Span
}

// Instant reports whether f is over once it has fired. The wait for a lost message is not, and neither is the harm
// of a broken contract.
func (f Fault) Instant() bool {
	return f.Span() == Instant && !Describe(f.Effect).Blocks && f.Impact() != BreaksContract
}

// Impact returns what a checker needs to know of f.
func (f Fault) Impact() Impact { return Describe(f.Effect).Impact }

// End returns when f ends if it fires at its Start.
func (f Fault) End() time.Duration { return f.Start + f.Duration }

// Forms returns a valid fault, of client 0 or the store, for each usual way to trigger e: at a time, by chance,
// and at each moment of the first request. Random plans and probes vary these.
func Forms(e Effect) (forms []Fault) {
	info := Describe(e)
	add := func(onStore bool, t Trigger) {
		f := Fault{Effect: e, Trigger: t}
		if onStore {
			f.Target = Store
		}
		if info.MinAmount != 0 {
			f.Amount = 1
		}
		forms = append(forms, f)
	}
	if !info.OnMessage() {
		add(info.OnStore(), Trigger{})
	}
	if info.byChance {
		add(info.Answers, Trigger{Chance: certain})
	}
	if info.byNth {
		add(false, Trigger{Nth: 1})
	}
	for _, m := range info.Moments {
		add(false, Trigger{Moment: m, Nth: 1})
	}
	return forms
}

// UnsupportedError is the reason why a world cannot inject a fault.
type UnsupportedError string

func (u UnsupportedError) Error() string { return string(u) }

// Unwrap returns errors.ErrUnsupported.
func (UnsupportedError) Unwrap() error { return errors.ErrUnsupported }
