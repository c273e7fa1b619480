//go:build linux

package replica_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/apptest"
)

func TestUnmatchedPatternIsReported(t *testing.T) {
	t.Parallel()
	sh := func(script string) []string { return []string{"sh", "-c", script + "; sleep 600"} }
	apptest.SideBySide(t, map[string]subjects.Application{
		"--work [4 5 6 7 xxxxx]": {Work: "tick", Command: sh("TOKEN=hunter9; seq 7; echo; echo $TOKEN")},
		"--task []":              {Task: `begin (\d)`, Done: `end (\d)`, Command: sh("true")},
		"--done [begin 1 ok 1]":  {Task: `begin (\d)`, Done: `end (\d)`, Command: sh("echo begin 1; echo ok 1")},
	}, func(t *testing.T, want string, a subjects.Application) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var got string
		a.Unmatched = func(flag string, output []string) {
			got += fmt.Sprint(flag, " ", output)
			cancel()
		}
		config := explore.Config{Backends: []backend.Kind{backend.None()}}
		_, err := explore.Run(ctx, subjects.Subject{Application: &a}, scenario.Scenario{Backend: "none"}, config)
		if got != want {
			t.Errorf("got %q, and the error %v", got, err)
		}
	})
}
