package wasi_test

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/sim/wasi"
)

// BenchmarkStart starts a Go program that exits at once.
func BenchmarkStart(b *testing.B) {
	m := compiled(b)
	b.ReportAllocs()
	for b.Loop() {
		w := world(b, 1, nil)
		wasi.Start(w.Node(0), m, wasi.Options{Args: []string{"exit"}})
		run(b, w, time.Second)
		w.Close()
	}
}

// BenchmarkRoundTrip sends five bytes to another program and back, a hundred times in each operation.
func BenchmarkRoundTrip(b *testing.B) {
	m := compiled(b)
	w := world(b, 1, nil)
	server := w.Server(0)
	server.OnStart(func() { wasi.Start(server, m, wasi.Options{Args: []string{"listen"}}) })
	run(b, w, time.Second)
	hosts := map[string]*sim.Node{"server": server}
	for b.Loop() {
		p := wasi.Start(w.Node(0), m, wasi.Options{Args: []string{"dial"}, Hosts: hosts})
		run(b, w, w.Now()+12*time.Second)
		if !p.Exited() || p.Err() != nil {
			b.Fatal(p.Exited(), p.Err())
		}
	}
}
