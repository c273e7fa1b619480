package scenario

import (
	"time"
)

// A Variant selects how the simulated store, network and scheduler behave. Real stores differ in
// these ways. Every variant satisfies the contracts of lock.Store, lock.Watcher and lock.Scanner,
// so a correct lock must work with all of them.
type Variant struct {
	// Watch makes the store a lock.Watcher, so that a client can wait for a record to change
	// instead of polling it.
	Watch bool `json:"watch"`
	// ConflictReturnsCurrent makes a failed compare-and-swap return the current record with its
	// error, which saves the client a read.
	ConflictReturnsCurrent bool `json:"conflict_returns_current"`
	// RevisionsPerKey makes the store count revisions separately for each key, so that the same
	// revision can occur under many keys.
	RevisionsPerKey bool `json:"revisions_per_key"`
	// Retry is the time after which the store's simulated SDK resends a request that got no reply.
	// A write can then conflict with its own first copy. Zero disables retries.
	Retry Duration `json:"sdk_retry"`
	// WatchLag is the upper limit both for how late a watch reports a change and for how old the
	// record that it returns may be. If WatchLag is zero, a watch returns the current record at
	// once.
	WatchLag Duration `json:"watch_lag"`
	// ScanSpread is the longest time between the moments at which one scan reads its different
	// keys. If ScanSpread is zero, a scan reads all keys at the same moment.
	ScanSpread Duration `json:"scan_spread,omitzero"`
	// PreemptEvery makes the scheduler suspend a goroutine briefly just after it has read the
	// clock, on average once in this many reads. The reading is then out of date when the goroutine
	// uses it. Zero disables preemption.
	PreemptEvery int `json:"preempt_every"`
	// Clients describes the clients by their index. It may be shorter than the number of clients. A
	// client without an entry is near the store and has no Behavior.
	Clients []Client `json:"clients,omitempty"`
	// Handshake is the number of round trips that it takes to open a connection.
	Handshake int `json:"handshake,omitempty"`
	// ServiceTime is how long the store works on each request. It serves one request at a time, so
	// other requests wait meanwhile. Zero means that the store is infinitely fast.
	ServiceTime Duration `json:"service_time,omitzero"`
}

// Client returns the description of the client with the given index. It returns the zero Client if
// v is nil or has no entry for that client.
func (v *Variant) Client(client int) Client {
	if v == nil || client >= len(v.Clients) {
		return Client{}
	}
	return v.Clients[client]
}

// MaxDistance returns the greatest Client.Distance of any client, or 0 if v is nil.
func (v *Variant) MaxDistance() (d time.Duration) {
	if v != nil {
		for _, p := range v.Clients {
			d = max(d, p.Distance.D())
		}
	}
	return d
}
