// Package model has the sequential models of a lock, and asks porcupine
// (github.com/anishathalye/porcupine) whether a set of holds is linearizable for them.
//
// [Lock] is the model of mutual exclusion. [Lease] also checks what a lock says about its holder.
// The package knows nothing about histories, faults or promises: its callers turn those into holds.
package model

import (
	"fmt"
	"time"

	"github.com/anishathalye/porcupine"
)

// Never is later than every event.
const Never = time.Duration(1) << 62

// An Interval is the closed interval of true time in which an operation took effect.
type Interval struct{ From, To time.Duration }

// At returns the interval of one instant.
func At(t time.Duration) Interval { return Interval{t, t} }

// A Hold is one client's possession of a lock. The lock was acquired at some instant in Acquire, and
// was given up or expired at some instant in End, which may reach to Never.
type Hold struct {
	// ID is for the caller, to recognize the hold in a result.
	ID           int
	Kind         Kind
	Client       int
	Shared       bool
	Token        uint64 // 0 if unknown
	Acquire, End Interval

	// Reacquired means that the client may have held this lease already, and so may keep its token.
	Reacquired bool
	// Gap is a part of End in which the hold cannot have ended, because its release could no longer
	// take effect and its lease had not yet expired. Only Lease reads it.
	Gap Interval
}

// Kind says what is known about a hold. Only Lease accepts other kinds than Granted.
type Kind uint8

// The kinds of holds.
const (
	// Granted means that an acquire succeeded.
	Granted Kind = iota
	// Indeterminate means that an acquire has an unknown outcome. If it took effect, it may end at any time.
	Indeterminate
	// Reported means that a response named the client as the holder, at some instant in Acquire.
	Reported
)

// excludes reports whether two holds need a permit each.
func (h *Hold) excludes(other *Hold) bool { return !h.Shared || !other.Shared }

// A Model is a sequential specification of a lock.
type Model interface {
	// encode returns the specification and the holds in porcupine's terms.
	encode(holds []*Hold) (porcupine.Model, []porcupine.Operation)
}

// A step is the input of an operation.
type step struct {
	verb string
	*Hold
	// turn is its best place among the steps at the same time, if it takes one instant.
	turn turn
}

type turn int8

const first, anyTurn, last turn = -1, 0, 1

// The verbs of both models. Porcupine's visualization shows them.
const (
	acquires = "acquires"
	ends     = "ends"
)

// operation returns a step of h. The steps of a grant that may have been over on arrival have no best turn.
func operation(verb string, h *Hold, during Interval, turn turn) porcupine.Operation {
	if h.Kind == Granted && h.End.From <= h.Acquire.To || during.From < during.To {
		turn = anyTurn
	}
	return porcupine.Operation{ClientId: h.Client, Input: step{verb, h, turn}, Call: int64(during.From), Return: int64(during.To)}
}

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

// describeHolders returns the state of a lock in words.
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
