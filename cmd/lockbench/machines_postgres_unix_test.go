//go:build unix && !lite

package main

import (
	"path/filepath"
	"testing"

	"github.com/lockproof/lockproof/testbed/require"
	"github.com/lockproof/lockproof/testbed/servers"
)

func TestMachinesOnPostgres(t *testing.T) {
	m := newMachines(t)
	var variables []string
	for range 2 {
		store, err := servers.StartPostgres(t.Context())
		require.Server(t, "postgres", err)
		t.Cleanup(func() {
			if err := store.Stop(); err != nil {
				t.Error(err)
			}
		})
		variables = append(variables, "LOCKPROOF_POSTGRES_URL="+store.URL())
	}
	path := filepath.Join(t.TempDir(), "result.json")
	m.env = variables[:1]
	all := []*process{m.start("", "agent"), m.start("", "agent")}
	m.wantExit(m.start("", machinesArgs(path, "--backend", "postgres")...), exitOK, "hand-off")
	for _, a := range all {
		m.wantExit(a, exitOK, "")
	}
	if _, cells := readCells(t, path); len(cells["postgres/hand-off"].Distributions) == 0 {
		t.Errorf("no hand-offs in %v", cells)
	}

	all = []*process{m.start("", "agent")}
	m.env = variables[1:]
	all = append(all, m.start("", "agent"))
	m.env = variables[:1]
	m.wantExit(m.start("", machinesArgs(path, "--backend", "postgres")...), exitCannotRun, "is it the same server?")
	for _, a := range all {
		m.wantExit(a, exitCannotRun, "the measurement ended early")
	}
}
