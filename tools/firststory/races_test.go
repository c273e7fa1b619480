//go:build linux

package main

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/lockproof/lockproof/adapters"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/retell/retelltest"
	"github.com/lockproof/lockproof/internal/servers"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
)

// Each bug is probed until its first violation. The correct lock exposes what the broken one does.
func TestRacesOfThePlantedBugs(t *testing.T) {
	slow.Test(t)
	redis := servers.Backend(t, "redis")
	cases, err := selectCases([]string{"lock/"})
	if err != nil {
		t.Fatal(err)
	}
	var tally retelltest.Tally
	for _, c := range cases {
		t.Run(c.Mode, func(t *testing.T) {
			broken := lockOf(t, c, redis)
			c.Mode = ""
			s, err := explore.Run(t.Context(), broken, scenario.Scenario{Backend: redis.Name}, explore.Config{Backends: []backend.Kind{redis}, FailFast: true})
			if err != nil {
				t.Fatal(err)
			}
			tally.Add(t, s, broken, lockOf(t, c, redis), redis)
		})
	}
	tally.Check(t)
}

// lockOf returns the lock of a case as a subject.
func lockOf(t *testing.T, c benchCase, k backend.Kind) subjects.Subject {
	t.Helper()
	dir := t.TempDir()
	kit, err := adapters.FindKit("python")
	if err != nil {
		t.Fatal(err)
	}
	if err := kit.Write(dir); err != nil {
		t.Fatal(err)
	}
	if err := writeProgram(dir, c); err != nil {
		t.Fatal(err)
	}
	python, err := findPython(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	_, env := c.command(python)
	subject, err := world.Command(t.Context(), k, "exec:"+c.Name, slices.Concat([]string{"env"}, env, []string{python, filepath.Join(dir, c.Program)})...)
	if err != nil {
		t.Fatal(err)
	}
	return subject
}
