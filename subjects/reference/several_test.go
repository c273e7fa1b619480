package reference_test

import (
	"errors"
	"testing"
	"time"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
)

// The locks are freed when the lease expires. A later release that succeeded would claim that they
// were held until then.
func TestSeveralReleaseFailsAfterLoss(t *testing.T) {
	const ttl = 10 * time.Second
	w, err := sim.New(sim.Config{Chooser: sim.NewRandom(1), Clients: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	n := w.Node(0)
	locker, err := reference.Several().New(subjects.Env{Store: n.Store(), Runtime: n.Runtime(), Wall: n.Wall, Settings: subjects.Settings{TTL: ttl}})
	if err != nil {
		t.Fatal(err)
	}
	var released error
	n.Go(func() {
		lease, err := locker.Acquire(t.Context(), "k", subjects.Options{NoRenewal: true})
		if err != nil {
			t.Error(err)
			return
		}
		_ = n.Runtime().Sleep(t.Context(), 2*ttl)
		released = lease.Release(t.Context())
	})
	if err := w.Run(3 * ttl); err != nil || !errors.Is(released, lock.ErrLost) {
		t.Errorf("run: %v, release: %v", err, released)
	}
}
