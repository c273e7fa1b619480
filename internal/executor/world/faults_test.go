package world_test

import (
	"slices"
	"testing"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/subjects"
)

func TestAllFaultsAreInjectedOrNamed(t *testing.T) {
	server, program := backend.Server("redis", "localhost:1"), subjects.Subject{Program: &subjects.Program{}}
	for name, c := range map[string]struct {
		backend   backend.Kind
		subject   subjects.Subject
		has, omit fault.Effect
	}{
		"a store in memory":        {backend.Memory(), subjects.Subject{}, fault.ErrorReply, fault.ConflictReply},
		"a library":                {server, subjects.Subject{RealServer: true}, fault.ConflictReply, fault.Pause},
		"a program":                {server, program, fault.ResetRequest, fault.ClockRate},
		"a program without server": {backend.None(), program, fault.Crash, fault.ResetRequest},
	} {
		kinds, omitted, err := world.LiveKinds("all", c.backend, c.subject)
		if err != nil || !slices.Contains(kinds, c.has) || !slices.Contains(omitted, c.omit) {
			t.Errorf("%s: injects %v, omits %v: %v", name, kinds, omitted, err)
		}
		for _, k := range fault.Effects() {
			if listed := slices.Contains(kinds, k) != slices.Contains(omitted, k); listed != k.Info().InAll() {
				t.Errorf("%s: %s is injected or omitted: %t", name, k, listed)
			}
		}
	}
}
