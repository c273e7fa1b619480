package sim_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
)

// roundTrips makes n sequential reads and writes, and returns their sorted durations.
func roundTrips(t *testing.T, c sim.LatencyConfig, n int) (reads, writes []time.Duration) {
	t.Helper()
	w := newWorld(t, sim.Config{Chooser: sim.NewRandom(1), Clients: 1, Latency: c})
	node := w.Node(0)
	node.Go(func() {
		for range n {
			begun := w.Now()
			_, _ = node.Store().Put(context.Background(), "k", nil)
			writes = append(writes, w.Now()-begun)
			begun = w.Now()
			_, _ = node.Store().Get(context.Background(), "k")
			reads = append(reads, w.Now()-begun)
		}
	})
	run(t, w, time.Hour)
	slices.Sort(reads)
	slices.Sort(writes)
	return reads, writes
}

func TestLatencyFollowsTable(t *testing.T) {
	const departure = 1
	table := sim.LatencyConfig{
		Departure: departure,
		Reads:     []time.Duration{time.Millisecond, 2 * time.Millisecond, 10 * time.Millisecond},
		Writes:    []time.Duration{40 * time.Millisecond},
	}
	const n = 4000
	reads, writes := roundTrips(t, table, n)
	if len(reads) != n || writes[0] != 40*time.Millisecond+departure || writes[n-1] != writes[0] {
		t.Fatalf("%d reads, writes from %v to %v", len(reads), writes[0], writes[n-1])
	}
	if reads[0] < time.Millisecond || reads[n-1] > 10*time.Millisecond+departure {
		t.Errorf("reads from %v to %v", reads[0], reads[n-1])
	}
	for _, q := range []struct {
		share float64
		want  time.Duration
	}{{0.25, 1500 * time.Microsecond}, {0.5, 2 * time.Millisecond}, {0.75, 6 * time.Millisecond}} {
		got := reads[int(q.share*n)]
		if got < q.want*9/10 || got > q.want*11/10 {
			t.Errorf("quantile %v of the reads is %v, want about %v", q.share, got, q.want)
		}
	}
}

func TestLatencyRejectsInvalidTable(t *testing.T) {
	for _, table := range [][]time.Duration{{2, 1}, {-1, 1}} {
		_, err := sim.New(sim.Config{Chooser: sim.NewRandom(1), Clients: 1, Latency: sim.LatencyConfig{Reads: table}})
		if err == nil {
			t.Errorf("%v was accepted", table)
		}
	}
}

func TestHandshakeStartsOverWhenCanceled(t *testing.T) {
	const trip = time.Second
	w := newWorld(t, sim.Config{
		Chooser: sim.NewRandom(1), Clients: 1,
		Plan:    fault.Plan{{Kind: fault.Partition, Start: 10 * trip, Duration: trip}},
		Latency: sim.LatencyConfig{Distances: []time.Duration{trip}, Handshake: 3},
	})
	node := w.Node(0)
	var got []string
	node.Go(func() {
		// The second request is lost, and with it the connection.
		for _, limit := range []time.Duration{2, 2, 2, 2, 5, 2} {
			_ = node.Runtime().Sleep(context.Background(), 10*trip*time.Duration(len(got))-w.Now())
			ctx, stop := subjects.WithTimeout(context.Background(), node.Runtime(), limit*trip)
			begun := w.Now()
			_, err := node.Store().Put(ctx, "k", nil)
			got = append(got, fmt.Sprint((w.Now()-begun).Round(trip), " ", err == nil, " ", lock.Definite(err)))
			stop()
		}
	})
	run(t, w, time.Hour)
	want := []string{"1s true false", "2s false false", "2s false true", "2s false true", "4s true false", "1s true false"}
	if !slices.Equal(got, want) {
		t.Errorf("duration, success and definite failure: got %q, want %q", got, want)
	}
}
