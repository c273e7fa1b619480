package scenario

// This file draws fault plans that test the promise MaxOutage. An outage is a time in which a
// holder is cut off from the store. The promise says that a holder keeps its lease through an
// outage of at most that length.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/sim"
)

// outageSeeds says how rare a plan of outages is: one seed in this many gets such a plan instead of
// random faults. That applies only to simulated runs of a subject that promises MaxOutage.
//
// Such plans are needed because random faults rarely test the promise MaxOutage. Most random faults
// last longer than the promised time, or overlap with other faults, and then even a correct lock
// may lose its lease.
const outageSeeds = 10

// drawOutages returns a plan of outages that a holder must survive, or nil if the run is to have
// random faults instead. p has the subject's guarantees. No outage lasts longer than p.MaxOutage, but
// each is meant to come close to it.
func (s Scenario) drawOutages(p oracle.Guarantees) (plan fault.Plan) {
	// A fleet, which is a run in which each client has a lock of its own, gets a different plan.
	if s.drawPopulation(p) == fleet {
		return s.drawHeldMessages(p)
	}
	r := sim.NewRandom(s.Seed)
	if p.MaxOutage == 0 || s.Backend != BackendSim || r.Choose("outages", outageSeeds) > 0 {
		return nil
	}
	// Of these three forms of an outage, use the ones that s.Kinds allows.
	kinds := slices.DeleteFunc([]fault.Fault{
		// Every request fails at once.
		{Effect: fault.ErrorReply, Target: fault.Store, Chance: 1000},
		// The store is down.
		{Effect: fault.StoreDown, Target: fault.Store},
		// The messages of c0 are held back, and delivered when the outage ends.
		{Effect: fault.Hold},
	}, func(f fault.Fault) bool { return !slices.Contains(s.Kinds, f.Effect) })
	// Each gap between two outages is drawn between 1.125 and 1.5 ttls. That gives the holder time to
	// renew its lease before the next outage.
	gap := s.TTL.D() * 3 / 2
	for at := nearly(r, "outages", gap); len(kinds) > 0 && at+p.MaxOutage <= s.Duration.D(); at += nearly(r, "outages", gap) {
		f := kinds[r.Choose("outages", uint64(len(kinds)))]
		f.Start = at
		f.Duration = nearly(r, "outages", p.MaxOutage)
		plan = append(plan, f)
		at = f.End()
	}
	return plan
}

// nearly draws a duration between three quarters of d and d from the named stream, and rounds it
// down to whole microseconds.
func nearly(r fault.Chooser, stream string, d time.Duration) time.Duration {
	return (d - time.Duration(r.Choose(stream, uint64(d/4)+1))).Truncate(time.Microsecond)
}

// drawHeldMessages returns the plan for a fleet, which is a run in which many clients each hold a
// lock of their own. Every four ttls, the network holds back the messages of all clients, and later
// delivers them together. Every holder must keep its lease. The plan is nil if s.Kinds does not
// include fault.Hold, or if the store is so busy that it leaves no time for an outage.
func (s Scenario) drawHeldMessages(p oracle.Guarantees) (plan fault.Plan) {
	// When the fault ends, the store gets a request from every client at once, and needs s.Backlog() to
	// serve them all. For the client that is served last, the outage thus lasts for the length of the
	// fault plus s.Backlog(). Keep that sum within 90% of p.MaxOutage.
	longest := p.MaxOutage*9/10 - s.Backlog()
	if !slices.Contains(s.Kinds, fault.Hold) || longest < time.Millisecond {
		return nil
	}
	r := sim.NewRandom(s.Seed)
	gap := 4 * s.TTL.D()
	for at := gap / 2; at+p.MaxOutage <= s.Duration.D(); at += gap {
		length := nearly(r, "stalls", longest)
		for client := range s.Clients {
			plan = append(plan, fault.Fault{
				Effect:   fault.Hold,
				Target:   client,
				Start:    at,
				Duration: length,
			})
		}
	}
	return plan
}
