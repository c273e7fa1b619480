package scenario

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
