package scenario

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/sim"
)

// outageSeeds is one in how many seeds tries the promise MaxOutage. Random faults rarely do: most are
// longer, or overlap.
const outageSeeds = 10

// drawOutages returns a plan of outages that a holder must survive, more than a lease apart, or nil.
func (s Scenario) drawOutages(p history.Promises) (plan fault.Plan) {
	if s.population(p) == fleet {
		return s.drawStalls(p)
	}
	r := sim.NewRandom(s.Seed)
	if p.MaxOutage == 0 || s.Backend != BackendSim || r.Choose("outages", outageSeeds) > 0 {
		return nil
	}
	kinds := slices.DeleteFunc([]fault.Fault{
		{Effect: fault.ErrorReply, Target: fault.Store, Trigger: fault.Trigger{Chance: 1000}}, // requests fail at once
		{Effect: fault.StoreDown, Target: fault.Store},
		{Effect: fault.Hold},
	}, func(f fault.Fault) bool { return !slices.Contains(s.Kinds, f.Effect) })
	gap := s.TTL.D() * 3 / 2
	for at := nearly(r, "outages", gap); len(kinds) > 0 && at+p.MaxOutage <= s.Duration.D(); at += nearly(r, "outages", gap) {
		f := kinds[r.Choose("outages", uint64(len(kinds)))]
		f.Start, f.Duration = at, nearly(r, "outages", p.MaxOutage)
		plan, at = append(plan, f), f.End()
	}
	return plan
}

// nearly draws between three quarters of d and d.
func nearly(r fault.Chooser, stream string, d time.Duration) time.Duration {
	return (d - time.Duration(r.Choose(stream, uint64(d/4)+1))).Truncate(time.Microsecond)
}

// drawStalls returns a plan in which all requests of a fleet are held back a few times, or nil if that
// kind of fault is not wanted. With the backlog that it leaves, a stall is an outage that holders must survive.
func (s Scenario) drawStalls(p history.Promises) (plan fault.Plan) {
	if !slices.Contains(s.Kinds, fault.Hold) {
		return nil
	}
	r, gap := sim.NewRandom(s.Seed), 4*s.TTL.D()
	for at := gap / 2; at+p.MaxOutage <= s.Duration.D(); at += gap {
		length := nearly(r, "stalls", p.MaxOutage*9/10-s.Backlog())
		for client := range s.Clients {
			plan = append(plan, fault.Fault{Effect: fault.Hold, Target: client, Trigger: fault.Trigger{Start: at}, Duration: length})
		}
	}
	return plan
}
