package wasm

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/sim/wasi"
)

func write(t *testing.T, dir, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestBuildExplainsWASIErrors(t *testing.T) {
	slow.Test(t)
	dir := t.TempDir()
	write(t, dir, "go.mod", "module example.com/mylock\n\ngo 1.26.0\n")
	write(t, dir, "main.go", "package main\n\nimport \"syscall\"\n\nfunc main() { _ = syscall.Flock(0, syscall.LOCK_EX) }\n")
	_, err := Build(t.Context(), dir, filepath.Join(dir, "mylock.wasm"))
	if err == nil || !strings.Contains(err.Error(), "WASI has no syscall.Flock\n") {
		t.Errorf("got %v", err)
	}
	// The native build works, even below a workspace that does not use the module.
	write(t, dir, "go.work", "go 1.26.0\n\nuse ./other\n")
	if err := os.Mkdir(filepath.Join(dir, "other"), 0o700); err != nil {
		t.Fatal(err)
	}
	write(t, dir, "other/go.mod", "module example.com/other\n\ngo 1.26.0\n")
	if _, err := BuildNative(t.Context(), dir, filepath.Join(dir, "mylock")); err != nil {
		t.Error(err)
	}
	output := "main.go:3:8: build constraints exclude all Go files in /mod/flock"
	if got := explain(output); !strings.Contains(got, "/mod/flock has no files for wasip1") {
		t.Error(got)
	}
}

// Programs reach each other with plain package net, by name and by address.
func TestBuildPatchesPackageNet(t *testing.T) {
	slow.Test(t)
	file := filepath.Join(t.TempDir(), "talk.wasm")
	netPatched, err := Build(t.Context(), filepath.Join("testdata", "talk"), file)
	if err != nil || !netPatched {
		t.Fatal("this version of Go is unknown:", !netPatched, err)
	}
	code, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	m, err := wasi.Compile(t.Context(), "talk", code, wasi.Config{Cache: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	for _, server := range []string{"server", "10.0.0.1"} {
		w, err := sim.New(sim.Config{Chooser: sim.NewRandom(1), Clients: 1, Servers: 1, Plan: fault.Plan{
			{Kind: fault.Partition, Start: 30 * time.Second, Duration: time.Hour},
		}})
		if err != nil {
			t.Fatal(err)
		}
		wasi.Start(w.Server(0), m, wasi.Options{})
		if err := w.Run(time.Second); err != nil {
			t.Fatal(err)
		}
		var output []string
		p := wasi.Start(w.Node(0), m, wasi.Options{
			Args: []string{server}, Hosts: map[string]*sim.Node{server: w.Server(0)},
			OnOutput: func(line []byte) { output = append(output, string(line)) },
		})
		if err := w.Run(2 * time.Minute); err != nil || !p.Exited() || p.Err() != nil {
			t.Error(err, p.Exited(), p.Err())
		}
		want := []string{"hello, you <nil>", "refused: true", "unknown: true", "inside: true", "silent: true 1s"}
		if got := strings.Join(output, "\n"); got != strings.Join(want, "\n") {
			t.Errorf("output with %s:\n%s", server, got)
		}
		w.Close()
	}
}
