package wasm

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
)

func write(t *testing.T, dir, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestWhatDoesNotCompileIsExplained(t *testing.T) {
	slow.Test(t)
	dir := t.TempDir()
	write(t, dir, "go.mod", "module example.com/mylock\n\ngo 1.26.0\n")
	write(t, dir, "main.go", "package main\n\nimport \"syscall\"\n\nfunc main() { _ = syscall.Flock(0, syscall.LOCK_EX) }\n")
	_, err := Build(t.Context(), dir, filepath.Join(dir, "mylock.wasm"))
	if err == nil || !strings.Contains(err.Error(), "WASI has no syscall.Flock\n") {
		t.Errorf("got %v", err)
	}
	// It compiles for this machine, though it is below a workspace that it is no part of.
	write(t, dir, "go.work", "go 1.26.0\n\nuse ./other\n")
	if err := os.Mkdir(filepath.Join(dir, "other"), 0o700); err != nil {
		t.Fatal(err)
	}
	write(t, dir, "other/go.mod", "module example.com/other\n\ngo 1.26.0\n")
	if err := BuildNative(t.Context(), dir, filepath.Join(dir, "mylock")); err != nil {
		t.Error(err)
	}
	said := "main.go:3:8: build constraints exclude all Go files in /mod/flock"
	if got := explain(said); !strings.Contains(got, "/mod/flock has no files for wasip1") {
		t.Error(got)
	}
}

// A program that the user's module does not contain is built from the source of this one.
func TestTheSourceOfTheNodesIsFound(t *testing.T) {
	dir, err := moduleDir()
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range []Node{NATS, Reference, ReferenceOnDynamoDB, ReferenceOnKubernetes} {
		for _, pattern := range append([]string{"internal/" + n.name + "/*.go"}, n.sources...) {
			if found, err := filepath.Glob(filepath.Join(dir, pattern)); err != nil || len(found) == 0 {
				t.Errorf("%s: nothing is found for %s in %s", n.name, pattern, dir)
			}
		}
	}
}
