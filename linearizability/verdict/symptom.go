package verdict

import (
	"time"

	"github.com/lockproof/lockproof/history"
)

// A Symptom is one way in which a history breaks a rule. docs/reference/checker.md specifies the
// rules.
type Symptom struct {
	// Kind says what went wrong.
	Kind SymptomKind `json:"kind"`
	// Grade says how grave the symptom is.
	Grade Grade `json:"grade"`
	// Undecided reports that the checker cannot tell whether the lock is to blame. Usually the
	// reason is a recorded stall: a time in which the host or the server did not run.
	Undecided bool `json:"undecided,omitempty"`
	// Suspect is set for an Undecided symptom if the stall may have been too short to cause it. A
	// later run without the symptom then does not clear up the doubt.
	Suspect bool `json:"suspect,omitempty"`
	// Timing is true if a stall that went unrecorded could have caused the symptom. Such a symptom
	// counts as proven only if another run shows it too. It is also true if the symptom is Undecided
	// because a recorded stall explains a broken rule.
	Timing bool `json:"timing,omitempty"`
	// Property is the name of the property under which the symptom is reported.
	Property string `json:"property"`
	// Detail describes the symptom in one sentence.
	Detail string `json:"detail"`
	// Note describes the symptom in a few words, such as "two holders".
	Note string `json:"note"`
	// Declare suggests what the user could add to the lock's contract so that the symptom would not
	// be a violation. For example, if two threads of a client held the lock at once, Declare has
	// SharedByThreads set. It is zero if there is no such suggestion.
	Declare history.Contract `json:"declare,omitzero"`
	// Lacks is set for a limitation, even if history.Params.Strict has made it a violation. It names
	// what the lock would need in order to avoid the symptom, such as "a deadline".
	Lacks string `json:"lacks,omitempty"`
	// Lock is the name of the lock that the symptom concerns, if any.
	Lock string `json:"lock,omitempty"`
	// Task is the ID of the task that the symptom concerns, if any.
	Task string `json:"task,omitempty"`
	// Client is the index of the client at which the symptom showed.
	Client int `json:"client"`
	// At is the time at which the symptom showed, counted from the start of the run. It is often,
	// but not always, the time of an event of Client.
	At time.Duration `json:"at_ns"`
	// Size is the duration of an overlap or, in a random run, of a wait for a stuck lock. Otherwise it is 0.
	Size time.Duration `json:"size_ns,omitempty"`
	// Overrun is set if only a slow task explains the symptom. It is how long that task had run by then.
	Overrun time.Duration `json:"overrun_ns,omitempty"`
	// Count is set only for a symptom of mutual exclusion or of a promise. It is the number of such
	// violations in the whole history.
	Count int `json:"count,omitempty"`
	// Events has the indexes in the history of the events that show the symptom, in ascending
	// order.
	Events []int `json:"events,omitempty"`
}

// LacksSkewTolerance is the Symptom.Lacks of harm that shows after the wall clocks have differed by more
// than history.Contract.MaxClockSkew.
const LacksSkewTolerance = "a defense against more clock skew than it declares"

// Violates reports whether the symptom makes the verdict a violation.
func (s Symptom) Violates() bool { return s.Grade == GradeViolation && !s.Undecided }

// Strictly returns s as it counts with history.Params.Strict, which makes every warning and limitation a violation.
func (s Symptom) Strictly() Symptom {
	s.Grade = GradeViolation
	return s
}

// Result returns the result that s gives its property, for [Property.SetResult]. An undecided symptom gives
// Unknown. Any other gives Violation, which is informational for a warning or a limitation, because those
// do not fail a run.
func (s Symptom) Result() Property {
	p := Property{
		Verdict: Violation, Informational: s.Grade != GradeViolation,
		Detail: s.Detail, Lock: s.Lock, At: int64(s.At), Count: s.Count, Size: int64(s.Size), Events: s.Events,
	}
	if s.Undecided {
		p.Verdict, p.Informational = Unknown, false
	}
	return p
}

// A Grade says how grave a symptom is. Only a violation fails a run.
type Grade uint8

// The grades, the gravest first.
const (
	// GradeViolation means that the lock broke a rule, and nothing excuses that. With --strict,
	// warnings and limitations get this grade too.
	GradeViolation Grade = iota
	// GradeWarning means that a minor fault, such as a brief partition, caused a needless wait or the
	// needless loss of a lease, that a waiter was slow, or that a replica was not seen to recover from a half-open connection.
	// No client believed that it held the lock when it did not.
	GradeWarning
	// GradeLimitation means that the declared kind of lock cannot prevent the symptom, or that a
	// fault of the server explains it. For example, a lock without a deadline cannot stop a paused
	// holder from overlapping the next holder.
	GradeLimitation
)

var gradeNames = []string{"violation", "warning", "limitation"}

// String returns "violation", "warning" or "limitation".
func (g Grade) String() string { return gradeNames[g] }

// MarshalText writes "violation", "warning" or "limitation".
func (g Grade) MarshalText() ([]byte, error) { return []byte(g.String()), nil }

// UnmarshalText reads what MarshalText writes.
func (g *Grade) UnmarshalText(b []byte) error { return parseName(g, "grade", gradeNames, b) }
