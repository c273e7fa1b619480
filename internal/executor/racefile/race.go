// Package racefile reads race files. A race file is a short text that says which calls the clients of a
// lock make, and what happens to their requests:
//
//	# A's renewal arrives after B has taken over.
//	A acquire
//	hold A write as renewal
//	B acquire
//	deliver renewal
//	C try -> refused
//
// docs/reference/races.md specifies the format. The package plays nothing; package
// workload/library/race does. Begin with [Parse].
package racefile

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
)

const (
	// Extension ends the name of a race file.
	Extension = ".race"
	// Version is the version of the format.
	Version = 1
	// MaxSize is the size of the largest file, in bytes.
	MaxSize = 64 << 10
)

// A Race is a parsed race file.
type Race struct {
	// Comment is the comment with which the file begins. Its paragraphs are separated by "\n".
	Comment string
	// TTL is the length of a lease, or 0 if the file does not give it.
	TTL time.Duration
	// Renew, Poll and Timeout are the other settings of the lock. Each is zero if the file does not give it.
	Renew, Poll, Timeout Length
	// Takeover is how long the lock of a crashed holder may stay taken, and HandOff how long a waiter
	// may need to get a released lock. Each is zero if the file does not give it.
	Takeover, HandOff Length
	Steps             []Step
	text              string
}

// String returns the text of the file, as UTF-8 with "\n" after each line.
func (r *Race) String() string { return r.text }

// Clients returns how many clients the race needs.
func (r *Race) Clients() (n int) {
	for _, s := range r.Steps {
		n = max(n, s.Client+1)
	}
	return n
}

// Pauses reports whether the race pauses a client, which on a real server needs a process of its own.
func (r *Race) Pauses() bool {
	return slices.ContainsFunc(r.Steps, func(s Step) bool { return s.Fault.Effect == fault.Pause })
}

// Summary returns the first paragraph of the comment.
func (r *Race) Summary() string {
	first, _, _ := strings.Cut(r.Comment, "\n")
	return first
}

// A Step is one line of a race.
type Step struct {
	// Line is the number of the line, and Text its words.
	Line int
	Text string
	Kind Kind
	// Thread is who makes a call. For a fault, only Client is set, and is the fault's target. For
	// other steps, Client is fault.Store.
	Thread

	// The next five fields describe a step of the kind Call.

	Verb Verb
	// Start reports that the race goes on while the call is in progress.
	Start bool
	// Shared reports that the call asks for shared mode.
	Shared bool
	// Lock is what the file calls the lock of an acquire or a try. It is empty for the main lock.
	Lock string
	// Expected is the result that the call must have, or "".
	Expected Result

	// Fault is what a step of the kind Inject injects. If its amount is a time, that is in Length.
	Fault fault.Fault
	// Optional reports that the fault hits whichever requests come, so that the step waits for none.
	Optional bool
	// Ended reports that a later step ends the fault.
	Ended bool
	// Ends has the indexes of the steps whose faults a step of the kind End ends.
	Ends []int
	// Length is the length of a sleep, or the amount of a fault.
	Length Length
}

// String returns the step as messages quote it.
func (s Step) String() string { return "line " + strconv.Itoa(s.Line) + " (" + s.Text + ")" }

// AtRequest reports whether s waits for a request, at which it injects a fault.
func (s Step) AtRequest() bool { return s.Kind == Inject && s.Fault.AtRequest() && !s.Optional }

// FaultIn returns the fault of s in a run with the given ttl.
func (s Step) FaultIn(ttl time.Duration) fault.Fault {
	f := s.Fault
	if s.Length != (Length{}) {
		f.Amount = int64(s.Length.In(ttl))
	}
	return f
}

// WatchFrom says when the step with index i, which waits for a request, begins to look for it. That is just
// before the step with index j or, if chained is true, when the fault of step j fires.
//
// The step must not miss a request that the steps before it set off. For example, after "A start acquire" the
// first request leaves at once, and so does that of a waiter after another client's release. But it must miss
// the requests of its own client's earlier calls, and those that are sent during a sleep.
func WatchFrom(steps []Step, i int) (j int, chained bool) {
	client := steps[i].Client
	kills := func(k int) bool { return steps[k].Client == client && steps[k].Fault.Impact() == fault.Kills }
	setOff := false
	for j = i - 1; j >= 0; j-- {
		switch s := steps[j]; {
		case s.Kind == Sleep, kills(j), slices.ContainsFunc(s.Ends, kills):
			return j + 1, false
		case s.AtRequest() && s.Client == client:
			return j, true
		case s.Kind != Call || s.Start:
			setOff = setOff || s.Start || s.Kind == End
		case s.Client == client || setOff:
			return j + 1, false
		default:
			return j, false
		}
	}
	return 0, false
}

// Kind says what a step does.
type Kind int

// The kinds of steps.
const (
	Call   Kind = iota // a client calls the lock
	Inject             // a fault begins, at once or at a request
	End                // faults end, and the messages that they hold are delivered
	Sleep              // time passes
)

// A Thread is a caller of the lock.
type Thread struct {
	// Client is the index of its client.
	Client int
	// Number tells the threads of a client apart, from 1.
	Number int
}

// String returns the name of t in a file, such as "A" or "A2".
func (t Thread) String() string {
	if t.Number > 1 {
		return ClientName(t.Client) + strconv.Itoa(t.Number)
	}
	return ClientName(t.Client)
}

// ClientName returns the letter by which a file names the client with the given index.
func ClientName(client int) string { return string(rune('A' + client)) }

// A Verb is a call of the lock.
type Verb string

// The verbs.
const (
	Acquire   Verb = "acquire"
	Try       Verb = "try"
	Release   Verb = "release"
	Renew     Verb = "renew"
	Check     Verb = "check" // ask whether the lease is valid
	Reenter   Verb = "reenter"
	Leave     Verb = "leave" // release what Reenter has acquired
	Downgrade Verb = "downgrade"
	Close     Verb = "close"
	Cancel    Verb = "cancel" // cancel the call that was started
	Await     Verb = "await"  // wait for the call that was started
)

// Acquires reports whether v asks for a new lease.
func (v Verb) Acquires() bool { return v == Acquire || v == Try }

// A Result is how a call has ended.
type Result string

// The results.
const (
	Granted Result = "granted"
	Refused Result = "refused" // the lock is held
	OK      Result = "ok"
	Valid   Result = "valid"
	Lost    Result = "lost" // the lease has ended
	Failed  Result = "error"
)

// results returns the results that a call can have. v must not be Await or Cancel.
func (v Verb) results() []Result {
	switch v {
	case Acquire:
		return []Result{Granted, Failed}
	case Try:
		return []Result{Granted, Refused, Failed}
	case Check:
		return []Result{Valid, Lost}
	}
	return []Result{OK, Lost, Failed}
}

// A Length is a time. A file gives it in a unit such as seconds, or as a number of ttls.
type Length struct {
	Fixed time.Duration
	TTLs  float64
}

// In returns the time in a run with the given ttl.
func (l Length) In(ttl time.Duration) time.Duration {
	return l.Fixed + time.Duration(math.Round(l.TTLs*float64(ttl)))
}
