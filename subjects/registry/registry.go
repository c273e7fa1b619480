// Package registry finds the built-in subjects by name.
package registry

import (
	"fmt"
	"strings"

	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/models"
	"github.com/lockproof/lockproof/subjects/reference"
)

// All returns the built-in subjects: the reference lock and its variants, the models, and the
// mutants.
func All() []subjects.Subject {
	all := []subjects.Subject{
		reference.Subject(), reference.Semaphore(), reference.Several(), reference.Downgrade(), reference.Election(),
		reference.Combined(), reference.WallClock(),
		models.NATSLock(), models.DocLock(), models.DocLockReused(), models.DynamoLock(), models.LockGate2020(), models.LockGate(),
		models.LeaderElection(), models.LeaderElectionAlone(),
	}
	return append(all, reference.Mutants()...)
}

// Find returns the built-in subject with the given name.
func Find(name string) (subjects.Subject, error) {
	var names []string
	for _, s := range All() {
		if s.Name == name {
			return s, nil
		}
		names = append(names, s.Name)
	}
	return subjects.Subject{}, fmt.Errorf("unknown subject %q; available: %s", name, strings.Join(names, ", "))
}
