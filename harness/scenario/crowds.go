package scenario

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
)

// Some bugs need more clients than a run usually has. A crowd contends for the same locks. In a fleet
// each client holds a lock of its own, on a store of finite speed that stalls now and then.

// The least and the greatest number of clients in a crowd or a fleet.
const minCrowd, maxCrowd = 8, 32

// population is the kind of run, by what its clients have in common.
type population int

const (
	ordinary population = iota
	crowd
	fleet
)

// population returns the kind of run for the scenario's seed. A subject gets crowds only if it promises
// to keep leases whatever other clients do, and fleets only if it also promises to cope with a slow store.
func (s Scenario) population(p history.Promises) population {
	if s.Workload.Crowd == 0 || !s.copesWithDistance(p) || !Simulated(s.Backend) {
		return ordinary
	}
	r := sim.NewRandom(s.Seed)
	switch {
	case r.Choose("crowd", 1000) >= s.Workload.Crowd:
		return ordinary
	case r.Choose("crowd", 4) == 0 && min(p.MaxOutage, p.MaxQuietRoundTrip) > 0:
		return fleet
	}
	return crowd
}

// Size is the size of a run.
type Size struct {
	Clients int `json:"clients"`
	Locks   int `json:"locks"`
}

// withCrowd returns s with at least as many clients and locks as its population needs.
func (s Scenario) withCrowd(subject subjects.Subject) Scenario {
	if asked := s.AskedFor; asked != nil {
		s.Clients, s.Locks, s.AskedFor = asked.Clients, asked.Locks, nil
	}
	s.Leases = nil
	kind := s.population(s.Promises(subject))
	if kind != ordinary {
		s.AskedFor = &Size{s.Clients, s.Locks}
		r := sim.NewRandom(s.Seed)
		more := r.Choose("crowd/size", maxCrowd-minCrowd+1) >> r.Choose("crowd/size", 3) // small ones cost less
		s.Clients = max(s.Clients, minCrowd+int(more))
	}
	if kind == fleet {
		s.Locks = max(s.Locks, s.Clients)
	}
	return s
}

// drawCrowd draws the clients of a crowd. Most are at the same distance from the store and have the same
// profile. One is far away, and up to three others are hasty; more would take too long to simulate.
func (s Scenario) drawCrowd(p history.Promises, mayRead bool) []Client {
	r := sim.NewRandom(s.Seed)
	choose := func(n int) int { return int(r.Choose("crowd/clients", uint64(n))) }
	distance := func(limit time.Duration) Duration { return Duration(limit / 8 * time.Duration(1+choose(8))) }
	profile := func(of ...Profile) Profile { return of[choose(len(of))] }
	readers := mayRead && s.Workload.Shared > 0 && choose(2) == 0
	most := Client{Profile: profile(Lingering, Occasional, Hurried), Reader: readers}
	if choose(2) == 0 {
		most.Distance = distance(2 * p.MaxRoundTrip / time.Duration(s.Clients)) // the round trips of readers add up
	}
	clients := slices.Repeat([]Client{most}, s.Clients)
	clients[0] = Client{max(most.Distance, distance(p.MaxRoundTrip/4)), profile(Lingering, Hurried), readers && choose(2) == 0}
	for i := range min(choose(4), s.Clients-1) {
		clients[1+i].Profile = profile(Impatient, Busy)
	}
	return clients
}

// drawFleet draws the clients of a fleet, and a service time at which their renewals keep the store
// between 10 and 30 percent busy. It can answer all of them within the round trip that the subject promises to cope with.
func (s Scenario) drawFleet(p history.Promises) (clients []Client, serviceTime Duration) {
	percent := Duration(10 + sim.NewRandom(s.Seed).Choose("fleet/load", 21))
	var perSecond float64
	for i := range s.Clients {
		perSecond += 1 / s.Settings(i).RenewEvery.Seconds()
	}
	serviceTime = min(Duration(float64(time.Second)/perSecond)*percent/100, Duration(p.MaxRoundTrip)/Duration(s.Clients))
	return slices.Repeat([]Client{{Profile: Solitary}}, s.Clients), serviceTime
}

// Backlog returns how long the simulated store needs for one request of every client.
func (s Scenario) Backlog() time.Duration { return time.Duration(s.Clients) * s.World.ServiceTime.D() }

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
