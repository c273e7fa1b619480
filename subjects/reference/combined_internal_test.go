package reference

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
)

// notingOracle collects the violations that a subject reports.
type notingOracle struct {
	*sim.World
	violations []string
}

func (o *notingOracle) Wall() time.Duration { return o.Now() }

func (o *notingOracle) Record(key string) []byte {
	rec, _ := o.Peek(key)
	return rec.Value
}

func (o *notingOracle) Check(ok bool, format string, args ...any) {
	if !ok {
		o.violations = append(o.violations, fmt.Sprintf(format, args...))
	}
}

// The lease is so much shorter than the client's TTL that trying until its end looks like not trying.
func TestCombinedCloseMustTryUntilLeaseEnds(t *testing.T) {
	const ttl, short = 80 * time.Second, 2 * time.Second
	for _, tries := range []bool{true, false} {
		outage := fault.Fault{Effect: fault.PartitionRequests, Trigger: fault.Trigger{Start: short / 4}, Duration: ttl}
		w, err := sim.New(sim.Config{Chooser: sim.NewRandom(1), Clients: 1, Plan: fault.Plan{outage}})
		if err != nil {
			t.Fatal(err)
		}
		defer w.Close()
		n, oracle := w.Node(0), &notingOracle{World: w}
		settings := subjects.Settings{TTL: ttl, RequestTimeout: ttl / 6}
		env := subjects.Env{Store: n.Store(), Runtime: n.Runtime(), Wall: n.Wall, Node: n, Oracle: oracle, Settings: settings}
		locker, err := newCombined(env, 0)
		if err != nil {
			t.Fatal(err)
		}
		n.Go(func() {
			c := locker.(*combined)
			ctx, cancel := context.WithCancel(t.Context())
			if _, err := c.main.Acquire(ctx, "k", lock.WithTTL(short)); err != nil {
				t.Error(err)
			}
			_ = n.Runtime().Sleep(ctx, short/2)
			cancel()
			if !tries {
				c.main.Client, _ = lock.New(n.Store(), c.main.cfg) // which has no lease to free
			}
			_ = c.closeClient(ctx, c.main)
		})
		if err := w.Run(ttl); err != nil || tries != (len(oracle.violations) == 0) {
			t.Errorf("Close tries: %t; violations: %q; %v", tries, oracle.violations, err)
		}
	}
}
