package lock_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// putOutageRemains leaves the lock "k" as an outage may: a dead writer has the record and was waiting for a dead
// reader, and dead waiters have tickets.
func putOutageRemains(t *testing.T, mem *memory.Store) {
	t.Helper()
	putReaders(t, mem, "reader")
	put(t, mem, "k", `{"v":3,"token":6,"holder":{"id":"writer","owner":"writer","ttl_ms":9000},"readers":["reader"],"read_token":5}`)
	for i, owner := range []string{"writer", "second", "third"} {
		putTicket(t, mem, i+1, owner, lock.Exclusive)
	}
}

// awaitValue waits until the value of a key, or of any key below it, contains text.
func awaitValue(t *testing.T, mem *memory.Store, prefix, text string) {
	t.Helper()
	for ; fakeNow() < 20*ttl; time.Sleep(ms) {
		keys, _ := mem.List(t.Context(), prefix)
		for _, key := range keys {
			if strings.Contains(stored(mem, key), text) {
				return
			}
		}
	}
	t.Fatalf("no value in %s has %s", prefix, text)
}

// After an outage, the first of two waiters gives up just when its write has taken the record. The second then
// needs one ttl, because all that is dead expires together, and otherwise only round trips. On a slow network,
// those take several ttls.
func TestFirstGrantAfterOutageTakesOneTTLAndRoundTrips(t *testing.T) {
	const (
		// These are what the reference subject promises as WaitRoundTrips and HandOffRoundTrips, and so what the
		// checker allows: the first waiter takes its place, and hands the lock to the second by giving up.
		joinTrips, handOffTrips = 11, 12
		// A waiter that cannot watch may look late, once for the expiry and once for the hand-off.
		polls = 2 * pollEvery * 5 / 4
	)
	for kind, caps := range allCaps {
		for _, roundTrip := range []time.Duration{10 * ms, ttl / 10, ttl * 3 / 11} {
			run(t, fmt.Sprint(kind, ", ", roundTrip), func(t *testing.T) {
				s := newLink(memory.New(), caps, roundTrip)
				s.steady = true
				putOutageRemains(t, s.Store)
				connect := func(owner string) *lock.Client {
					return newClient(t, s, lock.Config{Owner: owner, TTL: ttl, Fair: true})
				}

				ctx, giveUp := context.WithCancel(t.Context())
				defer giveUp()
				quitter := startAcquire(ctx, connect("quitter"), "k")
				awaitValue(t, s.Store, "lockproof-", `"owner":"quitter"`)
				next := startAcquire(within(t, 20*ttl), connect("next"), "k")
				awaitValue(t, s.Store, "k", `"owner":"quitter"`)
				giveUp()

				if quitter.wait(t); quitter.err == nil {
					t.Fatal("the first waiter was granted the lock before it gave up")
				}
				granted := next.wait(t)
				if next.err != nil {
					t.Fatal(next.err)
				}
				t.Logf("granted after a ttl and %.1f round trips", float64(granted-takeoverAfter)/float64(roundTrip))
				wantNear(t, "granted after", granted, takeoverAfter, polls+(joinTrips+handOffTrips)*roundTrip)
			})
		}
	}
}
