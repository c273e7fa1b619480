package scenario

import (
	"time"
)

// Variant selects the behavior of the simulated store and scheduler. Every variant satisfies the
// contracts of lock.Store, lock.Watcher and lock.Scanner, so a lock must work with all of them.
type Variant struct {
	// Watch enables watches.
	Watch bool `json:"watch"`
	// ConflictReturnsCurrent makes a conflict return the current record.
	ConflictReturnsCurrent bool `json:"conflict_returns_current"`
	// RevisionsPerKey counts revisions per key, so the same revision can occur under many keys.
	RevisionsPerKey bool `json:"revisions_per_key"`
	// Retry is the time after which the SDK resends a request that got no response, so that a write
	// can conflict with itself. Zero disables retries.
	Retry Duration `json:"sdk_retry"`
	// WatchLag bounds both the delay of a watch and the age of the record it returns. If zero, a watch
	// returns the current record at once.
	WatchLag Duration `json:"watch_lag"`
	// ScanSpread bounds the time between the moments at which a scan reads its keys. If zero, a scan is a
	// snapshot.
	ScanSpread Duration `json:"scan_spread,omitzero"`
	// PreemptEvery, if not zero, preempts a task at about one in that many clock reads.
	PreemptEvery int `json:"preempt_every"`
	// Clients describes the first clients. The others are near the store and have no profile.
	Clients []Client `json:"clients,omitempty"`
	// Handshake is the number of round trips that opening a connection takes.
	Handshake int `json:"handshake,omitempty"`
	// ServiceTime is how long the store works on each request, while the others wait.
	ServiceTime Duration `json:"service_time,omitzero"`
}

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
