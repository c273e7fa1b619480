package scenario

import (
	"time"
)

// A Variant selects how the simulated store, network and scheduler behave. Its fields are ways in
// which real stores differ from each other. Every variant behaves as documented for lock.Store,
// lock.Watcher and lock.Scanner, so a correct lock must work with all of them.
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
	// If the first copy of a write was applied, the second copy then fails with a conflict. Zero
	// disables retries.
	Retry Duration `json:"sdk_retry"`
	// WatchLag is the longest time by which a watch may report a change late. The record that a
	// watch returns may be out of date by up to the same time. If WatchLag is zero, a watch returns
	// the current record at once.
	WatchLag Duration `json:"watch_lag"`
	// ScanSpread lets one scan read its keys at different moments, which are at most this far
	// apart. If ScanSpread is zero, a scan reads all keys at the same moment.
	ScanSpread Duration `json:"scan_spread,omitzero"`
	// PreemptEvery makes the scheduler sometimes suspend a goroutine briefly, just after the
	// goroutine has read the clock. On average that happens once in PreemptEvery reads. The time
	// that the goroutine has read is then out of date when the goroutine uses it. Zero disables
	// preemption.
	PreemptEvery int `json:"preempt_every"`
	// Clients[i] describes client i. The slice may be shorter than the number of clients. A client
	// without an entry has no added distance from the store, and no Behavior.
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
