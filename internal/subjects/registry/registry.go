// Package registry finds the built-in subjects by name.
package registry

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/models"
	"github.com/lockproof/lockproof/internal/subjects/reference"
)

// All returns the built-in subjects, including those that only serve Lockproof's own tests. The
// order matters, because tests choose a subject by a seed.
func All() []subjects.Subject {
	return slices.Concat(
		[]subjects.Subject{reference.Subject()}, Variants(),
		[]subjects.Subject{reference.Combined(), reference.WallClock()}, Models(),
		[]subjects.Subject{reference.RWLock()}, reference.Mutants(),
	)
}

// ForUsers returns the built-in subjects that are offered to users: the reference lock, its
// variants and the models.
func ForUsers() []subjects.Subject {
	return slices.Concat([]subjects.Subject{reference.Subject()}, Variants(), Models())
}

// SelfTests returns the subjects, other than the mutants, that only serve to test the reference
// lock or Lockproof itself.
func SelfTests() []subjects.Subject {
	return []subjects.Subject{reference.Combined(), reference.WallClock(), reference.RWLock()}
}

// Variants returns the other uses of the reference lock.
func Variants() []subjects.Subject {
	return []subjects.Subject{reference.Fair(), reference.Semaphore(), reference.FairSemaphore(), reference.Election()}
}

// Models returns the models of published locks.
func Models() []subjects.Subject {
	return []subjects.Subject{
		models.NATSLock(), models.NATSLockCorrected(), models.DocLock(), models.DocLockReused(),
		models.DynamoLock(), models.LockGate2020(), models.LockGate(),
	}
}

// Find returns the built-in subject with the given name.
func Find(name string) (subjects.Subject, error) {
	for _, s := range All() {
		if s.Name == name {
			return s, nil
		}
	}
	if strings.ContainsAny(name, " /.") { // no built-in name has those
		return subjects.Subject{}, fmt.Errorf("unknown subject %q; to run a program, write --subject 'exec:%s'", name, name)
	}
	return subjects.Subject{}, fmt.Errorf("unknown subject %q; see locksim list, or locksim list models variants", name)
}
