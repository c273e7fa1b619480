package reference

import (
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/subjects"
)

// Combined returns the reference lock with features that are drawn for each run, so that a sweep
// tries them together. Besides the usual properties, it checks claims of the API through
// subjects.Oracle.
func Combined() subjects.Subject {
	const name, summary = "reference/combined", "package lock: each seed combines some of its options and calls"
	s := combine(name, summary, 0)
	s.DrawFeatures = drawFeatures
	s.WithFeatures = func(names []string) (subjects.Subject, error) {
		f, err := parseFeatures(names)
		return combine(name, summary, f), err
	}
	return s
}

// cron is the situation for which Config.MaxClockSkew exists.
const cron = wallClock | shortLived | nobodyWaits

// WallClock returns the reference lock as cron jobs use it: each call is a try by a new Client, so
// only takeover by wall clock recovers the lock of a dead holder. Clock faults move a wall clock
// up to MaxClockSkew, but no further.
func WallClock() subjects.Subject {
	return combine("reference/wall-clock", "package lock: short-lived clients take over by wall clock (MaxClockSkew)", cron)
}

// skewMutant returns WallClock without the limit on the error of wall clocks.
func skewMutant() subjects.Subject {
	s := combine("skew-exceeded", "mutant: takes over by a wall clock that exceeds MaxClockSkew", cron|skewExceeded)
	s.Breaks = "mutual-exclusion"
	return s
}

func combine(name, summary string, f features) subjects.Subject {
	s := variant(name, summary, f.promises, func(env subjects.Env) (subjects.Locker, error) { return newCombined(env, f) })
	s.SharedMode, s.UsesOracle = !f.has(permits), true
	return s
}

// features is a set of the ways to use package lock that the workload of the harness lacks. Most
// apply to only some of the calls or clients of a run. The workload itself adds shared mode, data,
// manual renewal, wait limits, Close and several goroutines per client.
type features uint32

const (
	shorterTTL      features = 1 << iota // WithTTL, far below Config.TTL
	longerTTL                            // WithTTL, far above Config.TTL
	withOwner                            // WithOwner
	lockDelay                            // Config.LockDelay
	wallClock                            // Config.MaxClockSkew
	minHold                              // WithMinHold
	warning                              // WithWarning
	deleteOnRelease                      // WithDeleteOnRelease
	largeData                            // data and attributes up to and beyond the store's limit
	permits                              // each lock is a semaphore: AcquireAny
	acquireAll                           // AcquireAll of the lock and an auxiliary one
	scopedDo                             // Do and TryDo
	syncLocker                           // Client.Locker
	electionRun                          // Election.Run, with and without ReleaseOnCancel
	campaign                             // Election.Campaign
	downgrade                            // Lease.Downgrade
	adopt                                // Abandon, and two concurrent calls of Adopt
	forceRelease                         // ForceRelease of a live holder, in place of its Release
	successor                            // NameSuccessor and Term.Transfer
	useAfterRelease                      // Renew, Abandon and others on a released lease
	tryOnly                              // some clients never wait
	nobodyWaits                          // no client waits
	shortLived                           // a new Client for each call
	canceledContext                      // canceled before or during Release, Resign and Close
	exitAfterClose                       // the process exits when Close returns
	blockingHooks                        // hooks and callbacks block
	panics                               // hooks and the function of Do panic
	skewExceeded                         // never drawn: wall clocks exceed MaxClockSkew
)

// featureNames has the name of each feature that is drawn, in the order of their bits.
var featureNames = []string{
	"shorter-ttl", "longer-ttl", "owner", "lock-delay", "wall-clock", "min-hold", "warning", "delete-on-release", "large-data",
	"permits", "acquire-all", "do", "locker", "election-run", "campaign", "downgrade", "adopt", "force-release", "successor",
	"use-after-release", "try-only", "nobody-waits", "short-lived", "canceled-context", "exit-after-close", "blocking-hooks", "panics",
}

// has reports whether f has any of the given features.
func (f features) has(some features) bool { return f&some != 0 }

// drawFeatures draws few features for some runs, which keep most promises, and many for others.
func drawFeatures(choose func(n uint64) uint64) []string {
	// These cost the most promises or time, or leave little for other features to do.
	const rare = deleteOnRelease | largeData | permits | nobodyWaits
	var f features
	oneIn := uint64(2) << choose(3)
	for i := range featureNames {
		if one := features(1) << i; choose(oneIn) == 0 && (!one.has(rare) || choose(2) == 0) {
			f |= one
		}
	}
	var names []string
	for i, name := range featureNames {
		if f.consistent().has(1 << i) {
			names = append(names, name)
		}
	}
	return names
}

// consistent returns f without the features that others leave no room for.
func (f features) consistent() features {
	if f.has(permits) { // only AcquireAny waits for all permits, and they have no common data
		f &^= acquireAll | scopedDo | syncLocker | electionRun | campaign | downgrade | largeData
	}
	if f.has(deleteOnRelease) {
		f &^= largeData
	}
	if f.has(shorterTTL) {
		f &^= longerTTL
	}
	return f
}

func parseFeatures(names []string) (f features, err error) {
	for _, name := range names {
		i := slices.Index(featureNames, name)
		if i < 0 {
			return 0, fmt.Errorf("unknown feature %q; available: %v", name, featureNames)
		}
		f |= 1 << i
	}
	return f.consistent(), nil
}

// Durations of the combined subject, as fractions of the ttl.
const (
	delayFraction = 4  // LockDelay; the lease is shorter by as much
	holdFraction  = 2  // the longest WithMinHold
	blockFraction = 8  // the longest that a hook or callback blocks
	skewFraction  = 10 // MaxClockSkew
	// ttlFactor is the ratio of Config.TTL and WithTTL.
	ttlFactor = 8
)

// leaseSettings returns the settings of a lease. With its delay, it blocks the lock for s.TTL.
func (f features) leaseSettings(s subjects.Settings) (_ subjects.Settings, delay time.Duration) {
	if f.has(lockDelay) {
		delay = (s.TTL / delayFraction).Truncate(time.Millisecond)
		s.TTL -= delay
		s.RenewEvery, s.RequestTimeout = min(s.RenewEvery, s.TTL/3), min(s.RequestTimeout, s.TTL)
	}
	return s, delay
}

// promises returns those of the reference lock, less what the features cost.
func (f features) promises(s subjects.Settings) history.Promises {
	p := referencePromises(s)
	if f.has(permits) {
		p = semaphorePromises(s)
	}
	lease, _ := f.leaseSettings(s)
	own := referencePromises(lease)
	p.ShortestHold = own.ShortestHold
	p.MaxRoundTrip, p.MaxQuietRoundTrip, p.MaxOutage = own.MaxRoundTrip, own.MaxQuietRoundTrip, own.MaxOutage
	// expose needs a gap between renewals.
	p.MaxQuietRoundTrip = min(p.MaxQuietRoundTrip, lease.RenewEvery*3/4)
	if f.has(electionRun | campaign) { // a leader needs Grace, and here renews only as often as a lock
		p.MaxRoundTrip, p.MaxQuietRoundTrip = p.MaxRoundTrip/2, 0
	}
	if f.has(permits | acquireAll) {
		p.MaxQuietRoundTrip = 0 // as for Semaphore and Several
	}
	if f.has(longerTTL) { // calls without WithTTL have the timeout of the short Config.TTL
		p.MaxRoundTrip, p.MaxQuietRoundTrip = p.MaxRoundTrip/ttlFactor, p.MaxQuietRoundTrip/ttlFactor
	}
	// extend raises a limit if the run has one of the features.
	extend := func(some features, limit *time.Duration, by time.Duration) {
		if f.has(some) && *limit > 0 {
			*limit += by
		}
	}
	if f.has(deleteOnRelease) {
		p.Tokens, p.Exact = false, false
		extend(deleteOnRelease, &p.HandOff, s.TTL) // see combined.mayReturn
	}
	// ForceRelease and Run do not tell whether the lease was still held. Nor can a call that has no
	// WithDeleteOnRelease, while others use it.
	if f.has(forceRelease|electionRun) || f.has(deleteOnRelease) && f.has(syncLocker|campaign) {
		p.Release = history.ReleaseProvesGone
	}
	// A waiter is passed on purpose, or queues twice, or its process has more than one local queue.
	if f.has(successor | acquireAll | panics | electionRun | campaign | syncLocker) {
		p.FairAfter, p.WaitGrants, p.WaitRoundTrips = 0, 0, 0
	}
	extend(acquireAll, &p.HandOff, p.HandOff)
	extend(acquireAll|adopt|forceRelease|electionRun, &p.CallLimit, 2*p.CallLimit) // several steps, each with its own limit
	extend(minHold, &p.CallLimit, s.TTL/holdFraction)
	for _, limit := range []*time.Duration{&p.CallLimit, &p.RenewEvery, &p.HandOff, &p.FairAfter} {
		extend(blockingHooks, limit, 3*s.TTL/blockFraction) // up to three hooks in a row
	}
	return p
}
