// Package oraclerules checks the reference lock against its test oracle, the [oracle.Guarantees]. No other
// lock is checked here. docs/internals/oracle.md lists the properties, with their cases and exemptions.
// Begin with the table in [Checks].
//
// The comments use the terms of package index, and these:
//
//   - A wait is a blocking acquire, and a try is an acquire that does not wait.
//   - A client has a slow link if its round trip to the store, even without faults, is longer than the
//     guaranteed MaxRoundTrip.
//   - Tampering leaves the record damaged. The damage ends when a writer that began its acquire after the
//     tampering is granted the lock, because that writer has written the record anew.
//
// Names such as HandOff and NoticeSlack are fields of [oracle.Guarantees] or of history.Params. In the
// diagrams, time runs from left to right, c0 and c1 are clients, === is a hold, and --- is a call in progress.
package oraclerules

import (
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Checks returns the properties of the oracle, and says which of them a history with the parameters p is
// checked for. It returns nil unless the history is of the reference lock.
func Checks(p *history.Params) []timeline.Promise {
	if len(p.Oracle) == 0 {
		return nil
	}
	g, _ := oracle.Decode(p.Oracle) // an error makes the history malformed, and nothing is checked
	oneHolder := p.Promises.Holders <= 1
	check := func(name string, class verdict.Class, made bool, method func(*checker, *timeline.Timeline)) timeline.Promise {
		return timeline.Promise{Name: name, Class: class, Made: made, DespiteStore: name == oracle.Recovery, Check: func(p *timeline.Pass) {
			method(&checker{Index: p.Index, pass: p}, p.Timeline)
		}}
	}
	return []timeline.Promise{
		check(oracle.Recovery, verdict.Safety, g.Recovery > 0, (*checker).recovery),
		check(oracle.RemainingTime, verdict.Notice, g.Exact && p.TTL > 0, (*checker).remainingTime),
		check(oracle.HolderAnswers, verdict.Notice, g.Exact && oneHolder, (*checker).holderAnswers),
		check(oracle.CallReturns, verdict.Liveness, g.CallLimit > 0, (*checker).callReturns),
		check(oracle.AcquirePersists, verdict.Liveness, g.KeepsTrying, (*checker).acquirePersists),
		check(oracle.NoSpuriousRefusal, verdict.Liveness, g.GrantsFree && oneHolder, (*checker).noSpuriousRefusal),
		check(oracle.HandOff, verdict.Liveness, g.HandOff > 0 && oneHolder, (*checker).handOff),
		check(oracle.Starvation, verdict.Liveness, g.WaitGrants > 0, (*checker).starvation),
		check(oracle.Fairness, verdict.Liveness, g.FairAfter > 0 && oneHolder, (*checker).fairness),
		check(oracle.RenewalInterval, verdict.Liveness, g.RenewEvery > 0, (*checker).renewalInterval),
		check(oracle.LeaseRenewed, verdict.Liveness, g.MaxRoundTrip > 0, (*checker).leaseRenewed),
	}
}

// A checker is the state of the check of one property.
type checker struct {
	*index.Index
	// pass gets the cases and the symptoms.
	pass *timeline.Pass
	// placesOf caches the results of places. It is nil until the first call.
	placesOf map[*index.Lock][]place
}
