package executor

// This file finds the faults of a plan that never fired, and says which requests came instead.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/sim"
)

// A Miss is a fault of a plan that never fired.
type Miss struct {
	Fault fault.Fault
	// Instead says which requests came while the fault waited; see [Result.Traffic].
	Instead string
}

// FindMisses returns the faults of plan that did not fire in r, whose run has postponed each of them by
// delay. r must have all requests of the run.
func (r *Result) FindMisses(plan fault.Plan, delay time.Duration) (misses []Miss) {
	for _, planned := range plan {
		f := planned
		f.Start += delay
		until := r.Params.HealAt
		if f.Repeats() {
			until = f.End()
		}
		if !r.fired(f) {
			misses = append(misses, Miss{planned, r.Traffic(f.Target, f.Start, until)})
		}
	}
	return misses
}

// fired reports whether f has had an effect. A fault with a chance is among the Firings from its start,
// so it counts only if a request that it could pick was hit. The effect is not compared, because a
// request records only the last of the faults that hit it.
func (r *Result) fired(f fault.Fault) bool {
	i := slices.IndexFunc(r.Firings, func(x sim.Firing) bool { return x.Fault == f })
	if i < 0 || f.Chance == 0 {
		return i >= 0
	}
	active := r.Firings[i]
	return slices.ContainsFunc(r.Requests, func(q wire.Request) bool {
		meanwhile := q.Sent <= active.Until && max(q.Sent, q.Replied) >= active.At
		return q.Fault != "" && meanwhile && isFrom(q, f.Target) && (f.Op == "" || f.Op == q.Op)
	})
}

// isFrom reports whether a fault of the target can pick q.
func isFrom(q wire.Request, target int) bool {
	return !q.Background && (target == fault.Store || target == q.Client)
}

// Traffic counts the requests of a fault's target between two times; see [CountOps]. An example is
// "from 0s to 6s, c0 sent Get x12, Put x3".
func (r *Result) Traffic(target int, from, until time.Duration) string {
	meanwhile := slices.DeleteFunc(slices.Clone(r.Requests), func(q wire.Request) bool { return q.Sent < from || q.Sent > until })
	who := "the clients"
	if target != fault.Store {
		who = world.OwnerName(target)
	}
	return fmt.Sprintf("from %s to %s, %s sent %s", humanize.Duration(from), humanize.Duration(until), who, CountOps(meanwhile, target))
}

// CountOps counts those of the requests that a fault of the target can pick, by the names that the fault can give
// as its Op. Examples are "Get x12, Put x3" and "no request".
func CountOps(requests []wire.Request, target int) string {
	var ops []string
	counts := map[string]int{}
	for _, q := range requests {
		if isFrom(q, target) {
			if counts[q.Op] == 0 {
				ops = append(ops, q.Op)
			}
			counts[q.Op]++
		}
	}
	for i, op := range ops {
		ops[i] = fmt.Sprintf("%s x%d", op, counts[op])
	}
	return cmp.Or(strings.Join(ops, ", "), "no request")
}

// VictimTraffic is Traffic for the victim of a probe, over the whole run.
func (r *Result) VictimTraffic() string { return r.Traffic(script.Victim, 0, r.Params.End) }
