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

// Programs reach each other with package net alone, by name and by address.
func TestPackageNetReachesOtherNodes(t *testing.T) {
	slow.Test(t)
	file := filepath.Join(t.TempDir(), "talk.wasm")
	connected, err := Build(t.Context(), filepath.Join("testdata", "talk"), file)
	if err != nil || !connected {
		t.Fatal("this version of Go is unknown:", !connected, err)
	}
	wasm, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	m, err := wasi.Compile(t.Context(), "talk", wasm, wasi.Config{Cache: t.TempDir()})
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
		var said []string
		p := wasi.Start(w.Node(0), m, wasi.Options{
			Args: []string{server}, Hosts: map[string]*sim.Node{server: w.Server(0)},
			OnOutput: func(line []byte) { said = append(said, string(line)) },
		})
		if err := w.Run(2 * time.Minute); err != nil || !p.Exited() || p.Err() != nil {
			t.Error(err, p.Exited(), p.Err())
		}
		want := []string{"hello, you <nil>", "refused: true", "unknown: true", "inside: true", "silent: true 1s"}
		if got := strings.Join(said, "\n"); got != strings.Join(want, "\n") {
			t.Errorf("with %s it said\n%s", server, got)
		}
		w.Close()
	}
}
