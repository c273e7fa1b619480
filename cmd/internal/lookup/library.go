package lookup

import (
	"context"
	"fmt"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/servers/libraries"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/models"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/locktest/subject"
)

// librarySubject returns a lib:NAME subject. It needs no trust, because its program is [Full].
// The argument defaults says whether its adapter runs with [libraries.DefaultsFlag].
func librarySubject(ctx context.Context, name, backendName string, defaults bool) (subjects.Subject, error) {
	l, err := libraries.Find(name)
	if err != nil {
		return subjects.Subject{}, err
	}
	if backend.StandsFor(backendName) != l.Backend {
		return subjects.Subject{}, fmt.Errorf("subject %s needs --backend %s, not %s", name, l.Backend, backendName)
	}
	full, err := needFull(ctx)
	if err != nil {
		return subjects.Subject{}, fmt.Errorf("subject %s needs %w", name, err)
	}
	command := []string{full, "adapter", name}
	if defaults {
		command = []string{full, "adapter", libraries.DefaultsFlag, name}
	}
	s, err := startProgram(ctx, name, backendName, command...)
	if err != nil {
		return s, err
	}
	s.ValidateSettings = l.ValidateSettings
	if defaults {
		s.DescribeSettings = func(subject.Settings) string { return l.Defaults }
	}
	return s, nil
}

// LibraryWithDefaults is like Subject for a lib:NAME, but the library keeps its own default settings.
func LibraryWithDefaults(ctx context.Context, name, backendName string) (subjects.Subject, error) {
	if err := CheckLinked(ctx, name, backendName); err != nil {
		return subjects.Subject{}, err
	}
	return librarySubject(ctx, name, backendName, true)
}

// Peers returns the names of the subjects to compare with the reference lock on a backend.
func Peers(backendName string) []string {
	if backendName == "nats" {
		return []string{models.NATSLock().Name}
	}
	var names []string
	for _, l := range libraries.All() {
		if l.Backend == backend.StandsFor(backendName) {
			names = append(names, l.Name)
		}
	}
	return names
}

// Counterpart returns the name of the reference lock that does what the named peers do: it serves its
// waiters in order if all of them are known to.
func Counterpart(peers []string) string {
	for _, name := range peers {
		if l, err := libraries.Find(name); err != nil || !l.Ordered {
			return reference.Name
		}
	}
	return reference.Fair().Name
}
