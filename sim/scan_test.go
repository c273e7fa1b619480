package sim_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
)

// scanned returns the keys that a scan of dir finds, in order and separated by spaces.
func scanned(t *testing.T, n *sim.Node, dir string) string {
	records, err := n.Store().Scan(context.Background(), dir)
	if err != nil {
		t.Error(err)
	}
	return strings.Join(slices.Sorted(maps.Keys(records)), " ")
}

func put(t *testing.T, n *sim.Node, key string) {
	if _, err := n.Store().Put(context.Background(), key, []byte("v")); err != nil {
		t.Error(err)
	}
}

func remove(t *testing.T, n *sim.Node, key string) {
	if err := n.Store().Remove(context.Background(), key); err != nil {
		t.Error(err)
	}
}

func TestScanFindsOneDirectory(t *testing.T) {
	w := newWorld(t, sim.Config{Chooser: sim.NewRandom(1), Clients: 1})
	n := w.Node(0)
	var got []string
	n.Go(func() {
		for _, key := range []string{"q", "q/a", "q/b", "q/sub/c", "qq/d"} {
			put(t, n, key)
		}
		got = append(got, scanned(t, n, "q/"))
		remove(t, n, "q/a")
		got = append(got, scanned(t, n, "q/"))
		put(t, n, "q/a")
		got = append(got, scanned(t, n, "q/"), scanned(t, n, "none/"))
		if _, err := n.Store().Scan(context.Background(), "q"); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("scan without a slash: %v", err)
		}
	})
	run(t, w, time.Second)
	if want := []string{"q/a q/b", "q/b", "q/a q/b", ""}; !slices.Equal(got, want) {
		t.Errorf("found %q, want %q", got, want)
	}
}

func TestStaleScanFindsDeletedKey(t *testing.T) {
	stale := fault.Fault{Effect: fault.StaleRead, Target: fault.Store, Duration: time.Hour, Amount: int64(time.Second)}
	w := newWorld(t, sim.Config{Chooser: sim.NewRandom(1), Clients: 1, Plan: fault.Plan{stale}})
	n := w.Node(0)
	var soon, later string
	n.Go(func() {
		put(t, n, "q/a")
		_ = n.Runtime().Sleep(context.Background(), 2*time.Second)
		remove(t, n, "q/a")
		soon = scanned(t, n, "q/")
		_ = n.Runtime().Sleep(context.Background(), 2*time.Second)
		later = scanned(t, n, "q/") + "."
	})
	run(t, w, time.Minute)
	if soon != "q/a" || later != "." {
		t.Errorf("found %q just after the deletion and %q later", soon, later)
	}
}

// A writer creates each key before it deletes the previous one, so every snapshot has one of them.
func TestScanSpread(t *testing.T) {
	for _, spread := range []time.Duration{0, time.Second} {
		w := newWorld(t, sim.Config{
			Chooser: sim.NewRandom(1), Clients: 2, Store: sim.StoreConfig{ScanSpread: spread},
			Latency: sim.LatencyConfig{Distances: []time.Duration{0, 50 * time.Millisecond}},
		})
		writer, reader := w.Node(0), w.Node(1)
		writer.Go(func() {
			put(t, writer, "q/always")
			for i := range 1000 {
				put(t, writer, fmt.Sprint("q/", i+1))
				remove(t, writer, fmt.Sprint("q/", i))
			}
		})
		torn := false
		reader.Go(func() {
			_ = reader.Runtime().Sleep(context.Background(), 100*time.Millisecond)
			for range 50 {
				keys := scanned(t, reader, "q/")
				torn = torn || keys == "q/always"
				if !strings.Contains(keys, "q/always") {
					t.Errorf("spread %v: a scan missed a key that always existed: %s", spread, keys)
				}
			}
		})
		run(t, w, time.Minute)
		if torn != (spread > 0) {
			t.Errorf("spread %v: a scan was no snapshot: %v", spread, torn)
		}
	}
}
