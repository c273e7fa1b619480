// Package faultinfo answers questions about a single fault: how long it can last, what it means for
// a lock, in which forms it can be triggered, and how a report tells of it. The answers combine the
// fault with the row of its effect in package faulttable. Begin with [Span] and [Impact].
package faultinfo

import (
	"errors"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/faulttable"
)

// Span says which Durations f can have in a plan.
func Span(f fault.Fault) faulttable.Span { return faulttable.Describe(f.Effect).SpanOf(f.Repeats()) }

// Instant reports whether f is over once it has fired. The wait for a lost message is not, and neither is the harm
// of a broken contract.
func Instant(f fault.Fault) bool {
	return Span(f) == faulttable.Instant && !faulttable.Describe(f.Effect).Blocks && Impact(f) != faulttable.BreaksContract
}

// Impact returns what a checker needs to know of f.
func Impact(f fault.Fault) faulttable.Impact { return faulttable.Describe(f.Effect).Impact }

// Forms returns a valid fault, of client 0 or the store, for each usual way to trigger e: at a time, by chance,
// and at each moment of the first request. Random plans and probes vary these.
func Forms(e fault.Effect) (forms []fault.Fault) {
	info := faulttable.Describe(e)
	add := func(onStore bool, t fault.Trigger) {
		f := fault.Fault{Effect: e, Trigger: t}
		if onStore {
			f.Target = fault.Store
		}
		if info.MinAmount != 0 {
			f.Amount = 1
		}
		forms = append(forms, f)
	}
	if !info.OnMessage() {
		add(info.OnStore(), fault.Trigger{})
	}
	if info.ByChance {
		add(info.Answers, fault.Trigger{Chance: faulttable.Certain})
	}
	if info.ByNth {
		add(false, fault.Trigger{Nth: 1})
	}
	for _, m := range info.Moments {
		add(false, fault.Trigger{Moment: fault.Moment(m), Nth: 1})
	}
	return forms
}

// Includes reports whether the class c includes the requests of the class other.
func Includes(c, other fault.Class) bool { return c == fault.AllRequests || c == other }

// OfApplication reports whether only the script of an application can tell the requests of c.
func OfApplication(c fault.Class) bool {
	return c == fault.LockRequests || c == fault.WorkRequests || c == fault.ChosenRequests
}

// UnsupportedError is the reason why a world cannot inject a fault.
type UnsupportedError string

func (u UnsupportedError) Error() string { return string(u) }

// Unwrap returns errors.ErrUnsupported.
func (UnsupportedError) Unwrap() error { return errors.ErrUnsupported }
