package faketime

// This file has the two sides of fast-forwarding. A process, the tracer, starts another with a Skipper. That one then
// calls FastForward and the other functions of this file, which send their requests to the Skipper.

import (
	"errors"
	"fmt"
	"sync"
	"time"
)

// ErrNotSkipped is wrapped by the error of [FastForward] if a program has done something that does not work on a
// clock that skips. What the programs did meanwhile may then differ from what they do in real time.
var ErrNotSkipped = errors.New("time cannot be skipped")

// ErrOvertaken is the error of [FastForward] if the clock skipped while a thread was about to run. That is
// rare, and a matter of chance, so a second try may succeed. It wraps ErrNotSkipped.
var ErrOvertaken = fmt.Errorf("%w: a jump has overtaken a request or a reply", ErrNotSkipped)

// Skipping reports whether a [Skipper] has started this process.
func Skipping() bool { return skipping() }

var skipping = sync.OnceValue(func() bool {
	_, err := ask(request{Op: opDelays})
	return err == nil
})

// FastForward calls f. Meanwhile, whenever all threads of this process and of its descendants sleep, their clocks skip
// to the end of the next timeout. FastForward fails unless [Skipping] is true. Its calls must not overlap.
func FastForward(f func()) error {
	if _, err := ask(request{Op: opBegin}); err != nil {
		return err
	}
	f()
	r, err := ask(request{Op: opEnd})
	switch {
	case err != nil:
		return err
	case r.Problem != "":
		return fmt.Errorf("%w: %s", ErrNotSkipped, r.Problem)
	case r.Overtaken:
		return ErrOvertaken
	}
	return nil
}

// Delays says when the host has failed to run some processes.
type Delays struct {
	// Stalls are the long delays, in order.
	Stalls []Span
	// Lateness is the longest of the others.
	Lateness time.Duration
}

// A Span is an interval of the wall clock.
type Span struct{ From, To time.Time }

// ObservedDelays returns the delays since the latest call of [FastForward] began, by the clock of this process. The
// Skipper measures them, because a process that measured its own would wake too often for any time to be skipped.
func ObservedDelays() Delays {
	r, _ := ask(request{Op: opDelays}) // without a Skipper there are none
	return r.Delays
}

// A request is what a process asks of its Skipper.
type request struct {
	Op op
	// Clock is the ID of a Clock, and Offset is its offset, for opClock.
	Clock  int64
	Offset time.Duration
}

type op int

const (
	opBegin  op = iota // begin to skip time
	opEnd              // stop skipping time, and tell what went wrong
	opDelays           // tell the delays
	opClock            // set the offset of a Clock, and tell its error
)

// A reply is the answer to a request.
type reply struct {
	Delays    Delays
	Problem   string
	Overtaken bool
}

// clockVariable has the ID of the Clock of a program that a skipping process starts. That process cannot trace the
// program, because the Skipper does already. So the Skipper keeps a copy of the Clock.
const clockVariable = "LOCKPROOF_CLOCK"
