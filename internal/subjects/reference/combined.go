package reference

import (
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/locktest/subject"
)

// Combined returns the reference lock with features that are drawn for each run, so that a campaign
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
	s := variant(name, summary, f.claims, func(env subject.Env) (subject.Locker, error) { return newCombined(env, f) })
	s.SharedMode = !f.has(permits)
	s.UsesOracle = true
	return s
}

// features is a set of the ways to use package lock that the workload of the harness lacks. Most
// apply to only some of the calls or clients of a run. The workload itself adds shared mode, data,
// manual renewal, wait limits, Close and several goroutines per client.
type features uint32

const (
	fair            features = 1 << iota // Config.Fair
	wallClock                            // Config.MaxClockSkew
	warning                              // WithWarning
	deleteOnRelease                      // WithDeleteOnRelease
	largeData                            // data and attributes up to and beyond the store's limit
	permits                              // each lock is a semaphore: AcquireAny
	scopedDo                             // Do and TryDo
	electionRun                          // Election.Run, with and without ReleaseOnCancel
	campaign                             // Election.Campaign
	forceRelease                         // ForceRelease of a live holder, in place of its Release
	useAfterRelease                      // Renew and Ensure on a released lease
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
	"fair", "wall-clock", "warning", "delete-on-release", "large-data", "permits", "do", "election-run", "campaign", "force-release",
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
	if choose(2) == 0 { // the queue is a large part of the lock
		f |= fair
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
		f &^= scopedDo | electionRun | campaign | largeData
	}
	if f.has(deleteOnRelease) {
		f &^= largeData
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
	blockFraction = 8  // the longest that a hook or callback blocks
	skewFraction  = 10 // MaxClockSkew
)

// moment returns a time that is much shorter than any timeout of the lock.
func moment(s subject.Settings) time.Duration { return s.RequestTimeout / 8 }

// claims returns those of the reference lock, less what the features cost.
func (f features) claims(s subject.Settings) claims {
	p := referenceClaims(s)
	switch {
	case f.has(permits):
		p = semaphoreClaims(s)
	case f.has(fair):
		p = fairClaims(s)
	}
	// expose needs a gap between renewals.
	p.MaxQuietRoundTrip = min(p.MaxQuietRoundTrip, s.RenewEvery*3/4)
	if f.has(electionRun | campaign) { // a leader needs Grace, and here renews only as often as a lock
		p.MaxRoundTrip /= 2
		p.MaxQuietRoundTrip = 0
	}
	if f.has(deleteOnRelease) {
		p.Tokens = false
		p.Exact = false
		p.RevivesWriters = true
	}
	// ForceRelease and Run do not tell whether the lease was still held. Nor can a campaign, which has
	// no WithDeleteOnRelease, while others use it.
	if f.has(forceRelease|electionRun) || f.has(deleteOnRelease) && f.has(campaign) {
		p.Release = history.ReleaseProvesGone
	}
	if f.has(panics | electionRun | campaign) { // one acquire of the history may take several tickets in turn
		p.dropOrder()
	}
	if f.has(forceRelease | electionRun) { // several steps, each with its own limit
		p.CallLimit *= 3
	}
	if f.has(blockingHooks) {
		p.TryRoundTrips = 0
		for _, limit := range []*time.Duration{&p.CallLimit, &p.RenewEvery, &p.HandOff} {
			if *limit > 0 {
				*limit += 3 * s.TTL / blockFraction // up to three hooks in a row
			}
		}
		p.dropOrder() // Hooks.Waiting comes before the ticket
	}
	return p
}

// dropOrder withdraws the guarantees about the order of waiters.
func (c *claims) dropOrder() {
	c.WaitGrants, c.WaitRoundTrips, c.FairAfter, c.StrictOrder = 0, 0, 0, false
}
