package subjects

import (
	"fmt"
	"strings"
)

// ReferenceName is the name of this project's own lock.
const ReferenceName = "reference"

// All returns all subjects: the reference lock in its several uses, the published protocols and the mutants.
func All() []Subject {
	all := []Subject{
		Reference(), Sessions(), Semaphore(), Several(), Downgrade(), Election(),
		NATSLock(), DocLock(), DocLockReused(), DynamoLock(), LockGate2020(), LockGate(),
		LeaderElection(), LeaderElectionAlone(), EtcdMutex(), EtcdMutexAlone(),
	}
	return append(all, mutants()...)
}

// Find returns the subject of that name.
func Find(name string) (Subject, error) {
	var names []string
	for _, s := range All() {
		if s.Name == name {
			return s, nil
		}
		names = append(names, s.Name)
	}
	return Subject{}, fmt.Errorf("unknown subject %q; there are %s", name, strings.Join(names, ", "))
}
