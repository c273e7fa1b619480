package scenario

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/sim"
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
		most.Distance = distance(p.MaxRoundTrip / 4)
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

// copesWithDistance reports whether a random run can have clients that are far from the store.
func (s Scenario) copesWithDistance(p history.Promises) bool {
	return p.MaxRoundTrip > 2*sim.MaxRoundTrip && s.Probe == nil
}

// drawClients draws the clients and the handshake of a run, up to the limits of what the subject
// promises to cope with. c0 is always the holder whose lease is at risk.
func (s Scenario) drawClients(p history.Promises) (clients []Client, handshake int) {
	if s.Workload.Uneven == 0 || !s.copesWithDistance(p) {
		return nil, 0
	}
	r := sim.NewRandom(s.Seed)
	choose := func(n int) int { return int(r.Choose("world/clients", uint64(n))) }
	// upTo returns a distance for a round trip of between half and all of limit.
	upTo := func(limit time.Duration) Duration {
		return Duration(max(0, limit-sim.MaxRoundTrip-time.Duration(r.Choose("world/clients", uint64(limit/2)+1))))
	}
	clients = make([]Client, s.Clients)
	clients[0].Profile = Lingering
	if r.Choose("world/uneven", 1000) >= s.Workload.Uneven {
		return clients[:1], 0
	}
	// A client with settings of its own may have a request timeout that is too short for a slow store.
	switch kind := choose(3); {
	case kind == 0 && s.Leases == nil:
		// The others contend now and then, so a store that is slow for all stays below the quiet limit.
		slowest := max(p.MaxRoundTrip, p.MaxQuietRoundTrip)
		own, others := upTo(slowest), Duration(0)
		if choose(3) > 0 {
			own = upTo(slowest * 3 / 4)
			others = own
		}
		for i := range clients {
			clients[i] = Client{Distance: others, Profile: Occasional}
		}
		clients[0] = Client{Distance: own, Profile: Lingering}
	case kind == 1 && s.Leases == nil:
		handshake = maxHandshake/3 + choose(maxHandshake*2/3+1)
		distance := upTo(p.MaxRoundTrip * tripsPerConnect / time.Duration(handshake))
		for i := range clients {
			clients[i].Distance = distance
		}
	default:
		// Crash loops are rarer, because they leave long records that are slow to simulate.
		near := []Profile{Impatient, Impatient, ShortLived, ShortLived, Busy, Busy, CrashLooping}[choose(7)]
		clients[0].Distance = upTo(p.MaxRoundTrip)
		for i := 1; i < len(clients); i++ {
			switch {
			case i == 1 || near != CrashLooping && choose(len(clients)) == 0:
				clients[i].Profile = near
			case choose(2) == 0:
				clients[i].Distance = upTo(p.MaxRoundTrip >> choose(4))
			}
		}
	}
	return clients, handshake
}
