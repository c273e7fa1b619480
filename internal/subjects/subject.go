// Package subjects describes a subject, that is, a lock under test, as the executor sees it.
//
// What a lock implements and what it is given are public, in package locktest/subject. This package
// adds what only Lockproof's own code needs: subjects that are separate programs or unmodified
// applications, pairs of subjects, and the checks that a built-in subject makes on itself. Begin
// with [Subject].
//
// The built-in subjects are in the packages reference and models; package registry finds them by
// name.
package subjects

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
	"github.com/lockproof/lockproof/locktest/subject"
)

// Subject is a lock under test.
type Subject struct {
	// Spec has the fields that a user's lock can set too.
	subject.Spec
	// Digest identifies the code of a subject that is loaded from files: a SHA-256 in hex, or one
	// for each member. It is empty for a subject that is linked into this program.
	Digest string
	// Model is set if the subject is our model of a library's protocol. It names the library and its
	// version, so that no result is taken for one of the library itself.
	Model string
	// Breaks names the property that the subject is expected to violate.
	Breaks string
	// Guarantees, if set, returns the test oracle of the reference lock for the given settings.
	Guarantees func(subject.Settings) oracle.Guarantees
	// UsesOracle means that the subject needs an [Oracle], and so the simulated store.
	UsesOracle bool
	// DrawFeatures, if set, draws the names of the features that one run uses; choose returns a
	// number in [0, n).
	DrawFeatures func(choose func(n uint64) uint64) []string
	// WithFeatures returns the subject for the features that DrawFeatures has drawn, or for any
	// subset of them.
	WithFeatures func([]string) (Subject, error)
	// Program is set if the lock is a separate program. The world then starts one process per
	// client, and New is not used.
	Program *Program
	// Application is set if the subject is an unmodified program, which can only be probed. New is
	// not used.
	Application *Application
	// Members is set if the clients alternate between two subjects. The other fields then say what
	// the two have in common.
	Members []Subject
}

// Library returns how a program describes itself, which is usually by the name and version of its
// library. It returns "" for any other subject.
func (s Subject) Library() string {
	if s.Source != s.Name {
		return ""
	}
	return s.Summary
}

// ForClient returns the subject that the client with an index runs: one of the members, or else s.
func (s Subject) ForClient(client int) Subject {
	if len(s.Members) == 0 {
		return s
	}
	return s.Members[client%len(s.Members)]
}

// Program is a lock that speaks the subject protocol (docs/reference/subject-protocol.md).
type Program struct {
	// Command is the executable and its arguments.
	Command []string
	// Can lists the capabilities that the program declared.
	Can []protocol.Capability
	// DescribeErr, if set, returns the first error that Subject.Promises got from the program. The
	// run fails with it, since it would otherwise check no promises.
	DescribeErr func() error
	// WallClockErr, if set, returns nil if the program's wall clock can be offset from outside, and
	// otherwise the reason and the remedy. The first call starts the program to find out.
	WallClockErr func() error
}

// SetsWallClock reports whether the program applies an offset to its wall clock by itself.
func (p *Program) SetsWallClock() bool {
	return slices.Contains(p.Can, protocol.CanSetClock) || slices.Contains(p.Can, protocol.CanSetWallClock)
}

// PromisesFor returns what the lock promises with the given settings.
func (s Subject) PromisesFor(set subject.Settings) history.Promises {
	if s.Promises == nil {
		return history.Promises{}
	}
	return s.Promises(set)
}

// GuaranteesFor returns what the test oracle demands of the lock with the given settings. That is nothing,
// unless the subject is built on the reference lock.
func (s Subject) GuaranteesFor(set subject.Settings) oracle.Guarantees {
	if s.Guarantees == nil {
		return oracle.Guarantees{}
	}
	return s.Guarantees(set)
}

// Oracle lets a simulated subject check the claims of its API that a history does not show. Its
// methods take no time and are not affected by faults.
type Oracle interface {
	// Record returns the value of key in the store, or nil. The caller must not modify it.
	Record(key string) []byte
	// Local reads the clock of Env.Runtime without the risk of being preempted.
	Local() time.Duration
	// Wall returns what Env.Wall would return if the clock were exact.
	Wall() time.Duration
	// Check counts a case of the property api-contract. Unless ok, it is a violation, which the
	// other arguments describe as a predicate of the client.
	Check(ok bool, format string, args ...any)
}

// OracleOf returns the Oracle of a client, or nil unless the client runs in the simulator and its
// subject sets UsesOracle. The executor passes the Oracle as an optional interface of env.Observe,
// which keeps it out of the public Env.
func OracleOf(env subject.Env) Oracle {
	o, _ := env.Observe.(Oracle)
	return o
}
