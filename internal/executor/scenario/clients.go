package scenario

// A Client describes how one simulated client differs from the others. The zero Client is near the
// store and follows the Workload.
type Client struct {
	// Distance is the time that is added to each of the client's round trips to the store.
	Distance Duration `json:"distance,omitzero"`
	// Behavior is the client's way of taking turns. If it is empty, the client follows the Workload.
	Behavior Behavior `json:"profile,omitempty"`
	// Reader makes the client acquire locks in shared mode.
	Reader bool `json:"reader,omitempty"`
}

// A Behavior is a pattern by which a simulated client departs from the Workload.
type Behavior string

// The behaviors.
//
// Impatient, ShortLived, CrashLooping and Busy are called hasty. A hasty client follows the
// Workload until the time Scenario.HasteAt, and from then on takes very short turns.
//
// Hasty clients test whether a holder that is far from the store can still renew its lease. For
// example, the holder c0 reads the lock's record, and then writes it on the condition that it has
// not changed. Meanwhile the hasty c1 has changed the record by beginning or ending a wait. So c0's
// write fails, and this may happen again and again until c0's lease expires.
const (
	// Lingering clients hold some of their leases for so long that the leases must be renewed.
	Lingering Behavior = "lingering"
	// Occasional clients sleep for so long between turns that the lock is often uncontended.
	Occasional Behavior = "occasional"
	// Hurried clients limit every wait for the lock to at most half a ttl.
	Hurried Behavior = "hurried"
	// Solitary clients each have a lock to themselves, and hold it for several ttls at a time.
	Solitary Behavior = "solitary"
	// Impatient clients give up after a short wait, and at once try to acquire the lock again.
	Impatient Behavior = "impatient"
	// ShortLived clients behave like Impatient clients, but use a new Locker for each turn. A new
	// Locker remembers nothing about the lock.
	ShortLived Behavior = "short-lived"
	// CrashLooping clients crash after a short wait, restart, and try to acquire the lock again.
	CrashLooping Behavior = "crash-looping"
	// Busy clients hold the lock briefly, and at once try to acquire it again.
	Busy Behavior = "busy"
)

// behaviors lists the valid behaviors.
var behaviors = []Behavior{Lingering, Occasional, Hurried, Solitary, Impatient, ShortLived, CrashLooping, Busy}

const (
	// maxHandshake is the upper limit for Variant.Handshake, which is the number of round trips that
	// it takes to open a connection. The limit is generous: a real connection with TCP, TLS and a
	// login needs fewer.
	maxHandshake = 12
	// tripsPerConnect limits the time, not the number, of those round trips. A subject promises to
	// tolerate round trips up to a certain length (oracle.Guarantees.MaxRoundTrip). When Scenario.Draw
	// chooses a long handshake, it keeps the clients near enough to connect in about tripsPerConnect
	// times that length. That is the time of one slow round trip each for TCP, TLS and a login.
	tripsPerConnect = 3
)
