// Package promises checks the properties that a lock may promise besides the five rules, such as that
// its fencing tokens protect a resource. A lock declares them in [history.Promises], and
// docs/reference/promises.md explains them to its author. Begin with the table in [Checks].
//
// A history does not show everything: a release that got no reply may or may not have freed the lock.
// The checks then assume whichever is better for the lock, and count the case as exempt.
//
// An attempt, in these comments, is a call that may tell something about a lock without being granted it;
// see index.Lock.Attempts. Package index also defines the other terms, such as tampering.
package promises

import (
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Checks returns the properties that a lock may promise, and says which of them the history h with the
// parameters p is checked for.
func Checks(p *history.Params, h history.Events) []timeline.Promise {
	promised := &p.Promises
	oneHolder := promised.Holders <= 1
	has := func(ops ...history.Op) bool {
		return slices.ContainsFunc(h, func(e history.Event) bool { return slices.Contains(ops, e.Op) })
	}
	orderly := promised.ShortestLease > 0 || oneHolder && (promised.Tokens || promised.Release != history.ReleaseProvesNothing)
	return []timeline.Promise{
		{Name: verdict.LockLinearizability, Class: verdict.Safety, Made: orderly, Check: lockLinearizability},
		{Name: verdict.ProtectedEffectFenced, Class: verdict.Safety, Made: oneHolder && promised.Tokens, Check: fencedEffect},
		{Name: verdict.ProtectedEffectUnfenced, Class: verdict.Safety, Made: oneHolder && has(history.OpRead, history.OpWrite), Check: unfencedEffect},
		{Name: verdict.TokenOrder, Class: verdict.Safety, Made: promised.Tokens},
		{Name: verdict.DataKept, Class: verdict.Safety, Made: oneHolder && has(history.OpLoad), Check: dataKept},
		{Name: verdict.Replicated, Class: verdict.Safety, Made: promised.Replicated, DespiteStore: true},
		{Name: verdict.EndIsFinal, Class: verdict.Notice, Made: promised.EndIsFinal, Check: endIsFinal},
		{Name: verdict.RenewalOff, Class: verdict.Notice, Made: promised.RenewalOff, Check: renewalOff},
	}
}
