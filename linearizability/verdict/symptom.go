package verdict

import (
	"time"

	"github.com/lockproof/lockproof/history"
)

// Symptom is one way in which a history breaks a rule. docs/reference/checker.md specifies the rules.
type Symptom struct {
	Kind  SymptomKind `json:"kind"`
	Grade Grade       `json:"grade"`
	// Undecided reports that a stall of the host or the server may explain it.
	Undecided bool `json:"undecided,omitempty"`
	// Timing reports that a stall that went unnoticed could have caused it, so that it must be repeated.
	Timing bool `json:"timing,omitempty"`
	// Property is the name of the property that it belongs to.
	Property string `json:"property"`
	// Detail describes it in one sentence, and Note in a few words, such as "two holders".
	Detail string `json:"detail"`
	Note   string `json:"note"`
	// Declare, if set, is the declaration that the lock lacks and with which this would be no violation.
	Declare history.Contract `json:"declare,omitzero"`
	// Lacks, in a limitation, names what the lock would need to avoid it, such as "a deadline".
	Lacks string `json:"lacks,omitempty"`
	// Lock is the name of the lock, and Task the ID of the task, if it concerns one.
	Lock string `json:"lock,omitempty"`
	Task string `json:"task,omitempty"`
	// Client is the client that it showed at, and At the true time. Often that is the time of one of
	// the client's events.
	Client int           `json:"client"`
	At     time.Duration `json:"at_ns"`
	// Size is the length of an overlap, and Count how many there are. Both are optional.
	Size  time.Duration `json:"size_ns,omitempty"`
	Count int           `json:"count,omitempty"`
	// Events are the indexes of the events that show it, in ascending order.
	Events []int `json:"events,omitempty"`
}

// Violates reports whether the symptom makes the verdict a violation.
func (s Symptom) Violates() bool { return s.Grade == GradeViolation && !s.Undecided }

// A Grade says how grave a symptom is. Only a violation fails a run.
type Grade uint8

// The grades, the gravest first.
const (
	// GradeViolation means that the lock broke a rule, and nothing excuses that.
	GradeViolation Grade = iota
	// GradeWarning means that a brief fault had a cost, though nobody was misled.
	GradeWarning
	// GradeLimitation means that the declared contract or a fault of the server explains the symptom.
	GradeLimitation
)

var gradeNames = []string{"violation", "warning", "limitation"}

func (g Grade) String() string { return gradeNames[g] }

// MarshalText writes "violation", "warning" or "limitation".
func (g Grade) MarshalText() ([]byte, error) { return []byte(g.String()), nil }

// UnmarshalText reads what MarshalText writes.
func (g *Grade) UnmarshalText(b []byte) error { return parseName(g, "grade", gradeNames, b) }

// AsProperty returns what s means for its property, without the property's name, class and evidence.
func (s Symptom) AsProperty() Property {
	p := Property{
		Verdict: Violation, Informational: s.Grade != GradeViolation, Detail: s.Detail,
		Lock: s.Lock, At: int64(s.At), Count: s.Count, Size: int64(s.Size), Events: s.Events,
	}
	if s.Undecided {
		p.Verdict, p.Informational = Unknown, false
	}
	return p
}
