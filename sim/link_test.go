package sim_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
	"github.com/lockproof/lockproof/sim"
)

func TestHandshakeStartsOverWhenCanceled(t *testing.T) {
	const trip = time.Second
	w := newWorld(t, sim.Config{
		Chooser: sim.NewRandom(1), Clients: 1,
		Plan:    fault.Plan{{Effect: fault.Partition, Start: 10 * trip, Duration: trip}},
		Latency: sim.LatencyConfig{Distances: []time.Duration{trip}, Handshake: 3},
	})
	node := w.Node(0)
	var got []string
	node.Go(func() {
		// The second request is lost, and with it the connection.
		for _, limit := range []time.Duration{2, 2, 2, 2, 5, 2} {
			_ = node.Runtime().Sleep(context.Background(), 10*trip*time.Duration(len(got))-w.Now())
			ctx, stop := subject.WithTimeout(context.Background(), node.Runtime(), limit*trip)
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
