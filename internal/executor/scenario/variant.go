package scenario

import (
	"time"
)

// A Variant selects how the simulator behaves in one run: its store, its network, and its scheduler
// of goroutines. Most fields are ways in which real stores differ from each other. Every variant
// behaves as documented for lock.Store, lock.Watcher and lock.Scanner, so a correct lock must work
// with all variants.
type Variant struct {
	// Watch makes the store a lock.Watcher, so that a client can wait for a record to change
	// instead of polling it.
	Watch bool `json:"watch"`
	// ConflictReturnsCurrent makes a failed compare-and-swap return the current record with its
	// error, which saves the client a read.
	ConflictReturnsCurrent bool `json:"conflict_returns_current"`
	// RevisionsPerKey makes the store count revisions separately for each key. A revision is the
	// number that identifies one version of a record. With this setting, records under different keys
	// can have the same revision.
	RevisionsPerKey bool `json:"revisions_per_key"`
	// Retry imitates a store's client library that resends requests by itself. It is the time after
	// which a request that got no reply is sent again. Zero disables retries.
	//
	// For example, the store applies a compare-and-swap of c0, but the reply is lost. The second copy
	// finds the record changed, and fails. So c0 is told of a conflict although its write succeeded.
	Retry Duration `json:"sdk_retry"`
	// WatchLag applies to a watch, which is a client's wait for a record to change (see Watch). A
	// watch may report a change up to WatchLag late, and the record that it returns may be out of
	// date by as much. If WatchLag is zero, a watch reports each change at once.
	WatchLag Duration `json:"watch_lag"`
	// ScanSpread applies to a scan, which is a request that reads many keys. The store may read the
	// keys at different moments, which are at most ScanSpread apart. If ScanSpread is zero, it reads
	// all keys at the same moment.
	ScanSpread Duration `json:"scan_spread,omitzero"`
	// PreemptEvery makes the simulator sometimes suspend a goroutine briefly, just after the
	// goroutine has read the clock. That tests code that acts on a reading which is no longer
	// current. On average, one in PreemptEvery readings is affected. Zero disables preemption.
	PreemptEvery int `json:"preempt_every"`
	// Clients[i] describes client i. The slice may be shorter than the number of clients. A client
	// without an entry has no time added to its round trips, and no Behavior.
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
