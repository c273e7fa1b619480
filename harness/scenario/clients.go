package scenario

import (
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/sim"
)

// Client is what sets one simulated client apart from the others.
type Client struct {
	// Distance is added to each of its round trips to the store.
	Distance Duration `json:"distance,omitzero"`
	Profile  Profile  `json:"profile,omitempty"`
	// Reader makes all its acquires shared.
	Reader bool `json:"reader,omitempty"`
}

// Profile is a way in which a client departs from the workload.
type Profile string

// The profiles. The last four are hasty: from HasteAt on, they change the record faster than the
// farthest client can read and write it.
const (
	// Lingering clients hold some of their leases for long enough to depend on renewals.
	Lingering Profile = "lingering"
	// Occasional clients think for so long that the lock is often uncontended.
	Occasional Profile = "occasional"
	// Hurried clients give every wait a deadline of up to half a lease.
	Hurried Profile = "hurried"
	// Solitary clients have a lock to themselves, and hold it for several leases at a time.
	Solitary Profile = "solitary"
	// Impatient clients give up after a short wait, and ask again at once.
	Impatient Profile = "impatient"
	// ShortLived clients are impatient, and each time a new client, which knows nothing of the lock.
	ShortLived Profile = "short-lived"
	// CrashLooping clients crash after a short wait, and ask again in a new process.
	CrashLooping Profile = "crash-looping"
	// Busy clients hold the lock briefly, and ask again at once.
	Busy Profile = "busy"
)

var profiles = []Profile{Lingering, Occasional, Hurried, Solitary, Impatient, ShortLived, CrashLooping, Busy}

const (
	// maxHandshake is more round trips than TCP, TLS and a login take together.
	maxHandshake = 12
	// tripsPerConnect bounds the time to open a connection, as a multiple of the longest round trip that
	// a subject promises to cope with: one each for TCP, TLS and a login.
	tripsPerConnect = 3
)

// Client returns the description of a client. v may be nil.
func (v *Variant) Client(client int) Client {
	if v == nil || client >= len(v.Clients) {
		return Client{}
	}
	return v.Clients[client]
}

// MaxDistance returns the distance of the farthest client. v may be nil.
func (v *Variant) MaxDistance() (d time.Duration) {
	if v != nil {
		for _, p := range v.Clients {
			d = max(d, p.Distance.D())
		}
	}
	return d
}

// HasteAt returns when hasty profiles begin: two leases before the faults end. Their many turns would
// take too long to simulate for a whole run.
func (s Scenario) HasteAt() time.Duration { return s.HealAt() - 2*s.TTL.D() }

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

func (s Scenario) validateClients() error {
	for i, p := range s.World.Clients {
		if p.Distance < 0 || p.Distance > s.TTL {
			return fmt.Errorf("world: distance %s of c%d must be between 0 and the ttl %s", p.Distance, i, s.TTL)
		}
		if p.Profile != "" && !slices.Contains(profiles, p.Profile) {
			return fmt.Errorf("world: unknown profile %q of c%d; available: %v", p.Profile, i, profiles)
		}
	}
	return nil
}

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
