package scenario

// This file draws the clients of a simulated run: how many there are, how far each is from the
// store, and which Behavior each has.
//
// Some bugs need more clients than a run usually has, so some seeds get one of two kinds of large
// run:
//
//   - In a crowd, many clients contend for the same locks.
//   - In a fleet, each client holds a lock of its own. The clients still slow each other down,
//     because the store serves only one request at a time. The faults of a fleet delay the messages
//     of all clients together, so that the store then gets a burst of requests.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/sim"
)

// minCrowd and maxCrowd are the least and the greatest number of clients that are drawn for a crowd
// or a fleet.
const minCrowd, maxCrowd = 8, 32

// A population says whether a run is a crowd, a fleet or neither.
type population int

const (
	ordinary population = iota
	crowd
	fleet
)

// drawPopulation draws from the scenario's seed whether the run is a crowd, a fleet or neither. The
// parameter p has the subject's promises.
//
// Both kinds of large run test whether a holder keeps its lease while many other clients are
// active. Not every lock guarantees that. One that does says so with the guarantee p.MaxRoundTrip: "a
// holder keeps its lease, whatever other clients do, if its round trips take at most this long". So
// only a subject with that promise gets large runs; see copesWithDistance.
func (s Scenario) drawPopulation(p oracle.Guarantees) population {
	if s.Workload.Crowd == 0 || !s.copesWithDistance(p) || !Simulated(s.Backend) {
		return ordinary
	}
	r := sim.NewRandom(s.Seed)
	switch {
	case r.Choose("crowd", 1000) >= s.Workload.Crowd:
		return ordinary
	// A quarter of the large runs are fleets. A fleet has outages and a slow store, so the subject
	// must also promise to survive outages (MaxOutage), and slow round trips on a lock that nobody
	// else wants (MaxQuietRoundTrip).
	case r.Choose("crowd", 4) == 0 && min(p.MaxOutage, p.MaxQuietRoundTrip) > 0:
		return fleet
	}
	return crowd
}

// withCrowd returns s with the numbers of clients and locks for a crowd or a fleet, if the run is
// one. It never lowers those numbers, and saves the original ones in s.AskedFor. In any run it also
// clears s.Leases, which has one entry for each client and so may no longer fit.
func (s Scenario) withCrowd(subject subjects.Subject) Scenario {
	// Undo what an earlier Draw did for another seed.
	if asked := s.AskedFor; asked != nil {
		s.Clients = asked.Clients
		s.Locks = asked.Locks
		s.AskedFor = nil
	}
	s.Leases = nil
	kind := s.drawPopulation(s.Guarantees(subject))
	if kind != ordinary {
		s.AskedFor = &Size{s.Clients, s.Locks}
		r := sim.NewRandom(s.Seed)
		// The shift divides by 1, 2 or 4. It favors small sizes, which are faster to simulate.
		more := r.Choose("crowd/size", maxCrowd-minCrowd+1) >> r.Choose("crowd/size", 3)
		s.Clients = max(s.Clients, minCrowd+int(more))
	}
	if kind == fleet {
		s.Locks = max(s.Locks, s.Clients)
	}
	return s
}

// drawCrowd draws the distance from the store and the behavior of each client of a crowd. A
// distance is the time that is added to each of the client's round trips. mayRead says whether the
// subject has a shared mode.
func (s Scenario) drawCrowd(p oracle.Guarantees, mayRead bool) []Client {
	r := sim.NewRandom(s.Seed)
	choose := func(n int) int { return int(r.Choose("crowd/clients", uint64(n))) }
	// distance draws one of limit/8, 2*limit/8 and so on, up to limit.
	distance := func(limit time.Duration) Duration { return Duration(limit / 8 * time.Duration(1+choose(8))) }
	behavior := func(of ...Behavior) Behavior { return of[choose(len(of))] }
	readers := mayRead && s.Workload.Shared > 0 && choose(2) == 0
	// Most clients are alike. The exceptions, c0 and up to three others, are set below.
	most := Client{Behavior: behavior(Lingering, Occasional, Hurried), Reader: readers}
	if choose(2) == 0 {
		most.Distance = distance(p.MaxRoundTrip / 4)
	}
	clients := slices.Repeat([]Client{most}, s.Clients)
	// c0 is at least as far from the store as the other clients, so it has the hardest time renewing
	// a lease.
	clients[0] = Client{
		Distance: max(most.Distance, distance(p.MaxRoundTrip/4)),
		Behavior: behavior(Lingering, Hurried),
		Reader:   readers && choose(2) == 0,
	}
	// Give up to three clients a behavior with very short turns. With more such clients, the run
	// would take too long to simulate.
	for i := range min(choose(4), s.Clients-1) {
		clients[1+i].Behavior = behavior(Impatient, Busy)
	}
	return clients
}

// drawFleet returns the clients of a fleet, and draws the time that the store needs for each
// request.
//
// That service time is chosen so that the clients' renewals keep the store busy for 10 to 30
// percent of the run. It is then reduced, if necessary, so that the store can serve one request of
// every client within p.MaxRoundTrip. That matters when all clients send at once. If the last of
// them had to wait longer for its reply, even a correct lock would be allowed to lose its lease.
func (s Scenario) drawFleet(p oracle.Guarantees) (clients []Client, serviceTime Duration) {
	percent := Duration(10 + sim.NewRandom(s.Seed).Choose("fleet/load", 21))
	var perSecond float64 // renewals per second, of all clients together
	for i := range s.Clients {
		perSecond += 1 / s.Settings(i).RenewEvery.Seconds()
	}
	serviceTime = min(
		Duration(float64(time.Second)/perSecond)*percent/100,
		Duration(p.MaxRoundTrip)/Duration(s.Clients),
	)
	return slices.Repeat([]Client{{Behavior: Solitary}}, s.Clients), serviceTime
}

// Backlog returns how long the simulated store needs to serve one request of every client. s.World
// must not be nil.
func (s Scenario) Backlog() time.Duration { return time.Duration(s.Clients) * s.World.ServiceTime.D() }

// copesWithDistance reports whether the run may have clients that are far from the store, that is,
// clients with time added to each round trip. A probe never has any.
//
// Even without added time, a simulated round trip takes up to sim.MaxRoundTrip. The subject
// promises to keep its leases with round trips of up to p.MaxRoundTrip. Only the difference between
// the two can be added. So require a promise of more than twice sim.MaxRoundTrip, which leaves a
// difference that is worth testing.
func (s Scenario) copesWithDistance(p oracle.Guarantees) bool {
	return p.MaxRoundTrip > 2*sim.MaxRoundTrip && s.Probe == nil
}

// drawClients draws the clients of a run that is neither a crowd nor a fleet. It also returns the
// number of round trips that it takes to open a connection (Variant.Handshake).
//
// If Workload.Uneven is 0 or copesWithDistance is false, drawClients returns no clients, so all
// clients take ordinary turns.
//
// Otherwise c0 gets the behavior Lingering, so it holds some leases for long enough to need
// renewals. With the probability Workload.Uneven, drawClients also makes the network slow in one of
// three ways, to test whether those renewals still succeed. The slowness stays within the limits
// that the subject promises to cope with.
func (s Scenario) drawClients(p oracle.Guarantees) (clients []Client, handshake int) {
	if s.Workload.Uneven == 0 || !s.copesWithDistance(p) {
		return nil, 0
	}
	r := sim.NewRandom(s.Seed)
	choose := func(n int) int { return int(r.Choose("world/clients", uint64(n))) }
	// upTo draws a distance, such that a client's slowest round trip takes between limit/2 and limit.
	// That round trip takes the distance plus sim.MaxRoundTrip.
	upTo := func(limit time.Duration) Duration {
		return Duration(max(0, limit-sim.MaxRoundTrip-time.Duration(r.Choose("world/clients", uint64(limit/2)+1))))
	}
	clients = make([]Client, s.Clients)
	clients[0].Behavior = Lingering
	if r.Choose("world/uneven", 1000) >= s.Workload.Uneven {
		return clients[:1], 0
	}
	// Choose one of the three ways. If the clients have their own lease settings (s.Leases), always
	// take the third. The first two can make a request very slow, and a client that has drawn a short
	// request timeout might then never get a reply in time.
	switch kind := choose(3); {
	case kind == 0 && s.Leases == nil:
		// Slow round trips with little contention: either c0 alone is far away, or all clients are.
		slowest := max(p.MaxRoundTrip, p.MaxQuietRoundTrip)
		own := upTo(slowest)
		others := Duration(0)
		if choose(3) > 0 {
			// All clients are far away. The subject tolerates round trips of MaxQuietRoundTrip only while
			// nobody but the holder wants the lock. Here the other clients do ask for it now and then, so
			// use at most three quarters of that limit.
			own = upTo(slowest * 3 / 4)
			others = own
		}
		for i := range clients {
			clients[i] = Client{Distance: others, Behavior: Occasional}
		}
		clients[0] = Client{Distance: own, Behavior: Lingering}
	case kind == 1 && s.Leases == nil:
		// Connections that are slow to open: the handshake takes many round trips. Choose the distance
		// so that the whole handshake takes at most tripsPerConnect times p.MaxRoundTrip.
		handshake = maxHandshake/3 + choose(maxHandshake*2/3+1)
		distance := upTo(p.MaxRoundTrip * tripsPerConnect / time.Duration(handshake))
		for i := range clients {
			clients[i].Distance = distance
		}
	default:
		// c0 is far away, while c1 and perhaps others are near the store and take very short turns.
		// They may thus change the lock's record between the read and the write of a renewal by c0.
		//
		// A CrashLooping client crashes again and again while it waits, and each crash may leave a dead
		// waiter in the lock's record. A long record is slow to simulate, so that behavior is drawn
		// less often than the others, and is given only to c1.
		near := []Behavior{Impatient, Impatient, ShortLived, ShortLived, Busy, Busy, CrashLooping}[choose(7)]
		clients[0].Distance = upTo(p.MaxRoundTrip)
		for i := 1; i < len(clients); i++ {
			switch {
			case i == 1 || near != CrashLooping && choose(len(clients)) == 0:
				clients[i].Behavior = near
			case choose(2) == 0:
				clients[i].Distance = upTo(p.MaxRoundTrip >> choose(4))
			}
		}
	}
	return clients, handshake
}
