package harness_test

import (
	"slices"
	"testing"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/subjects"
)

func TestAllFaultsAreInjectedOrNamed(t *testing.T) {
	server, program := backend.Server("redis", "localhost:1"), subjects.Subject{Program: &subjects.Program{}}
	for name, c := range map[string]struct {
		backend   backend.Kind
		subject   subjects.Subject
		has, omit fault.Kind
	}{
		"a store in memory":        {backend.Memory(), subjects.Subject{}, fault.TargetedReject, fault.TargetedConflict},
		"a library":                {server, subjects.Subject{RealServer: true}, fault.TargetedConflict, fault.TargetedPause},
		"a program":                {server, program, fault.TargetedReset, fault.ClockRate},
		"a program without server": {backend.None(), program, fault.Crash, fault.TargetedReset},
	} {
		kinds, omitted, err := harness.LiveKinds("all", c.backend, c.subject)
		if err != nil || !slices.Contains(kinds, c.has) || !slices.Contains(omitted, c.omit) {
			t.Errorf("%s: injects %v, omits %v: %v", name, kinds, omitted, err)
		}
		for _, k := range fault.Kinds() {
			if listed := slices.Contains(kinds, k) != slices.Contains(omitted, k); listed != fault.Describe(k).Covered {
				t.Errorf("%s: %s is injected or omitted: %t", name, k, listed)
			}
		}
	}
}
