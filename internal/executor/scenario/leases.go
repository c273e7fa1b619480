package scenario

// This file deals with runs whose clients have different lease settings (Scenario.Leases). It draws
// those settings, and works out which promises of the subject are valid for all clients together.

import (
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/locktest/subject"
	"github.com/lockproof/lockproof/sim"
)

// Settings returns the lease settings of a client: its entry in s.Leases if there is one, and
// otherwise the scenario's own settings.
func (s Scenario) Settings(client int) subject.Settings {
	l := LeaseSettings{s.TTL, s.RenewEvery, s.PollEvery, s.RequestTimeout}
	if client < len(s.Leases) {
		l = s.Leases[client]
	}
	return subject.Settings{
		TTL:              l.TTL.D(),
		RenewEvery:       l.RenewEvery.D(),
		PollEvery:        l.PollEvery.D(),
		RequestTimeout:   l.RequestTimeout.D(),
		MaxClockDriftPPM: s.MaxClockDriftPPM,
	}
}

// drawLeases returns different lease settings for each client, or nil if all clients keep the
// scenario's settings. Workload.Spread is the chance of different settings, in thousandths.
//
// Each setting is drawn between half of an upper limit and that limit. The limit is the scenario's
// value for the setting, or less if the client's own ttl requires that.
func (s Scenario) drawLeases(seed uint64) []LeaseSettings {
	r := sim.NewRandom(seed)
	if s.Workload.Spread == 0 || r.Choose("spread", 1000) >= s.Workload.Spread {
		return nil
	}
	// upTo draws a duration between limit/2 and limit, but at least minInterval.
	upTo := func(stream string, limit Duration) Duration {
		shortest := max(limit/2, Duration(minInterval))
		return shortest + Duration(r.Choose("spread/"+stream, uint64(max(0, limit-shortest))+1))
	}
	leases := make([]LeaseSettings, s.Clients)
	for i := range leases {
		l := &leases[i]
		// A valid ttl is a whole number of milliseconds, and at least minTTL.
		l.TTL = max(upTo("ttl", s.TTL)/Duration(time.Millisecond)*Duration(time.Millisecond), min(s.TTL, Duration(minTTL)))
		// The other settings must also fit the client's own ttl, which may be shorter.
		l.RenewEvery = upTo("renew", min(s.RenewEvery, l.TTL/3))
		l.PollEvery = upTo("poll", min(s.PollEvery, l.TTL))
		l.RequestTimeout = upTo("timeout", min(s.RequestTimeout, l.TTL))
	}
	return leases
}

// promisesFixedLease reports whether the subject promises a length of lease that does not shrink
// with the ttl. ("Fixed" refers to that length, and not to a lease without renewal.) Two promises
// state such a length: ShortestLease is how long the store keeps others out, and ShortestHold is
// how long the holder trusts its lease.
//
// For example, an adapter promises "a lease lasts at least 10s", because its author expects a ttl
// of 10s. If c1 is given a ttl of 6s, its lease ends after 6s. That breaks the promise, although
// the lock is correct.
//
// s.Leases must not be empty.
func (s Scenario) promisesFixedLease(subject subjects.Subject) bool {
	// Find the client with the shortest ttl.
	client := 0
	for i, l := range s.Leases {
		if l.TTL < s.Leases[client].TTL {
			client = i
		}
	}
	if s.Leases[client].TTL == s.TTL {
		return false
	}
	// Compare the promises for that client's settings with the promises for the scenario's own.
	short := subject.PromisesFor(s.Settings(client))
	s.Leases = nil
	full := subject.PromisesFor(s.Settings(client))
	fixed := func(a, b time.Duration) bool { return a == b && a > 0 && a < history.Forever }
	return fixed(short.ShortestLease, full.ShortestLease) || fixed(short.ShortestHold, full.ShortestHold)
}

// Promises returns the promises of subject that are valid for all clients of the run. Promises
// depend on the lease settings, so if the clients' settings differ, the result has the weakest form
// of each promise.
func (s Scenario) Promises(subject subjects.Subject) history.Promises {
	p := subject.PromisesFor(s.Settings(0))
	for i := 1; i < len(s.Leases); i++ {
		p = commonPromises(p, subject.PromisesFor(s.Settings(i)))
	}
	return p
}

// Guarantees is like Promises, for the test oracle of the reference lock.
func (s Scenario) Guarantees(subject subjects.Subject) oracle.Guarantees {
	g := subject.GuaranteesFor(s.Settings(0))
	for i := 1; i < len(s.Leases); i++ {
		g = g.Common(subject.GuaranteesFor(s.Settings(i)))
	}
	return g
}

// commonPromises returns the promises that both of its arguments make, by taking the weaker value
// of each field.
func commonPromises(a, b history.Promises) history.Promises {
	return history.Promises{
		Holders:       max(a.Holders, b.Holders),
		ShortestLease: min(a.ShortestLease, b.ShortestLease),
		ShortestHold:  min(a.ShortestHold, b.ShortestHold),
		Release:       min(a.Release, b.Release),
		NoRetake:      a.NoRetake && b.NoRetake,
		EndIsFinal:    a.EndIsFinal && b.EndIsFinal,
		LossNotice:    a.LossNotice && b.LossNotice,
		Tokens:        a.Tokens && b.Tokens,
		Replicated:    a.Replicated && b.Replicated,
		RenewalOff:    a.RenewalOff && b.RenewalOff,
		FencedOnly:    a.FencedOnly || b.FencedOnly, // it weakens mutual exclusion
	}
}
