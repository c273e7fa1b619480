package lock

import (
	"runtime"
	"sync"
)

// MutexesFree reports whether every mutex of c becomes free. A Store or Runtime
// calls it during a request: a mutex that its caller holds never becomes free.
func (c *Client) MutexesFree() bool {
	if !getsFree(&c.mu) {
		return false
	}
	c.mu.Lock()
	leases := make([]*Lease, 0, len(c.leases))
	for l := range c.leases {
		leases = append(leases, l)
	}
	c.mu.Unlock()
	for _, l := range leases {
		if !getsFree(&l.mu) {
			return false
		}
	}
	return true
}

// EncodedHeld returns the encoded record of a held lock.
func EncodedHeld() []byte { return heldState().encode() }

// Encode returns a function that encodes the record of a held lock.
func Encode() func() []byte { return heldState().encode }

// Decode decodes value as a client does.
func Decode(value []byte) error {
	_, err := decodeState(value)
	return err
}

// DecodeSlow is Decode using encoding/json.
func DecodeSlow(value []byte) error {
	_, err := decodeSlow(value)
	return err
}

func heldState() *state {
	return exclusive(123456, holder{id: "9f3a77aa01c2d3e4-42", owner: "worker-17", ttl: maxTTL, seq: 1234})
}

// getsFree retries for a while, because the goroutine that holds mu may have been
// preempted.
func getsFree(mu *sync.Mutex) bool {
	for range 300_000 {
		if mu.TryLock() {
			mu.Unlock()
			return true
		}
		runtime.Gosched()
	}
	return false
}

// Tracked returns how many leases, Acquires in progress and background tasks the
// client holds.
func (c *Client) Tracked() (leases, acquires, background int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.leases), len(c.acquires), len(c.background)
}

// Lose ends the lease as the background tasks do.
func (l *Lease) Lose(reason LostReason) { _ = l.lose(reason) }

// RenewalsInDoubt returns the number of renewals with an unknown outcome.
func (l *Lease) RenewalsInDoubt() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.renewalsInDoubt)
}

// ErrLeftBehind is the error of Close for an Acquire that could not leave the record.
var ErrLeftBehind = errLeftBehind
