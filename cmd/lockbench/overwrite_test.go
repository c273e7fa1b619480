package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestShowKeepsInput(t *testing.T) {
	result, err := os.ReadFile(resultWith(t, 1000))
	if err != nil {
		t.Fatal(err)
	}
	result = append(result, '\n') // unlike a rewritten file
	for name, want := range map[string]int{"result.json": exitOK, "result.txt": exitCannotRun} {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, result, 0o644); err != nil {
			t.Fatal(err)
		}
		if code, _, stderr := lockbench("show", path, "--out", filepath.Dir(path)); code != want {
			t.Errorf("%s: exit code %d, want %d: %s", name, code, want, stderr)
		}
		if after, err := os.ReadFile(path); err != nil || string(after) != string(result) {
			t.Errorf("%s was overwritten (%v)", name, err)
		}
	}
}

func TestOutputsDoNotCollide(t *testing.T) {
	dir := t.TempDir()
	code, _, stderr := lockbench(quick("--out", dir, "--json", filepath.Join(dir, "report.html"))...)
	if code != exitCannotRun || !strings.Contains(stderr, "would overwrite") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}
