package verdict

import (
	"time"

	"github.com/lockproof/lockproof/history"
)

// Symptom is one way in which a history breaks a rule. docs/reference/checker.md specifies the rules.
type Symptom struct {
	Kind SymptomKind `json:"kind"`
	// Limitation reports that the declared contract or a fault of the server explains it, so that it is no violation.
	Limitation bool `json:"limitation,omitempty"`
	// Warning reports that a brief fault had a cost, though nobody was misled. That is no violation either.
	Warning bool `json:"warning,omitempty"`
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
	// Lock is the name of the lock, if it concerns one.
	Lock string `json:"lock,omitempty"`
	// Client is the client that it showed at, and At the true time. Often that is the time of one of
	// the client's events.
	Client int           `json:"client"`
	At     time.Duration `json:"at_ns"`
	// Size is the length of an overlap, and Count how many there are. Events are the indexes of the events that
	// show it, in ascending order. All three are optional.
	Size   time.Duration `json:"size_ns,omitempty"`
	Count  int           `json:"count,omitempty"`
	Events []int         `json:"events,omitempty"`
}

// Violates reports whether the symptom makes the verdict a violation.
func (s Symptom) Violates() bool { return !s.Limitation && !s.Warning && !s.Undecided }

// SymptomKind classifies symptoms. The kind of a broken promise is the name of its property.
type SymptomKind string

// The symptoms that are checked for every lock.
const (
	// TwoHolders means that more clients held the lock than it allows.
	TwoHolders SymptomKind = "two-holders"
	// StaleHolder is like TwoHolders, but one lease may have ended without its holder's knowledge.
	StaleHolder SymptomKind = "stale-holder"
	// NeverTold means that such a holder got no loss signal after the fault, though the lock has one.
	NeverTold SymptomKind = "never-told"
	// ToldLate means that the signal stayed silent for a lease after that had ended, though the holder was running.
	ToldLate SymptomKind = "told-late"
	// StaleToken means that such a holder does not have a lower fencing token than the one whose lease is valid.
	StaleToken SymptomKind = "stale-token"
	// Unreplicated means that a lock which promises to wait for a replica was granted while that got no writes.
	Unreplicated SymptomKind = "unreplicated"
	// SharedByThreads means that two threads of one client held the lock at once.
	SharedByThreads SymptomKind = "shared-by-threads"
	// LeaseLost means that an undisturbed holder lost the lock within its lease.
	LeaseLost SymptomKind = "lease-lost"
	// ExpiredGrant means that an undisturbed client was granted a lease that had already expired.
	ExpiredGrant SymptomKind = "expired-grant"
	// Stuck means that nobody held the lock, and a client could not acquire it.
	Stuck SymptomKind = "stuck"
	// NotFreed means that the lock was refused after a successful release.
	NotFreed SymptomKind = "not-freed"
	// MissedRelease means that a waiter slept on while the lock was free.
	MissedRelease SymptomKind = "missed-release"
	// LeaseDropped and Blocked are warnings: a brief fault cost the lease, or kept the lock from everybody.
	LeaseDropped SymptomKind = "lease-dropped"
	Blocked      SymptomKind = "blocked"
	// NoWait means that a blocking acquire gave up at once.
	NoWait SymptomKind = "no-wait"
	// CallHangs means that a call did not return, and CallFails that it failed without a fault.
	CallHangs SymptomKind = "call-hangs"
	CallFails SymptomKind = "call-fails"
	// RequestsContinue means that a client kept sending requests for a lock that it had given up.
	RequestsContinue SymptomKind = "requests-continue"
	// ShortLease means that the lock of a crashed holder was granted again well before the declared ttl.
	ShortLease SymptomKind = "short-lease"
	// StaleRenewal means that a renewal succeeded after another client had held the lock.
	StaleRenewal SymptomKind = "stale-renewal"
	// LostAfterRelease means that the loss signal came after a successful release.
	LostAfterRelease SymptomKind = "lost-after-release"
	// ReplicaFails means that a replica exited with an error before any fault.
	ReplicaFails SymptomKind = "replica-fails"
	// LateWork means that a replica worked beside another, or after its own lease had ended.
	LateWork SymptomKind = "late-work"
	// Overwrite means that a replica wrote the lock's record during the lease of another.
	Overwrite SymptomKind = "overwrite"
)

// AsProperty returns what s means for its property, without the property's name, class and evidence.
func (s Symptom) AsProperty() Property {
	p := Property{
		Verdict: Violation, Informational: s.Limitation || s.Warning, Detail: s.Detail,
		Lock: s.Lock, At: int64(s.At), Count: s.Count, Size: int64(s.Size), Events: s.Events,
	}
	if s.Undecided {
		p.Verdict, p.Informational = Unknown, false
	}
	return p
}
