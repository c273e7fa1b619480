package promises

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// tokenOrder checks the fencing tokens of each lock against three rules:
//
//   - If one grant had returned before a second was requested, the second does not have a smaller
//     token.
//   - Two grants have the same token only if both are readers, or if they may be one lease that a
//     client acquired twice.
//   - A downgrade replaces a client's token with a new one. No writer has a token between the two,
//     because the client that downgrades holds the lock throughout.
//
// Package safety also compares tokens, in the order of the holds. This check goes further: it
// covers readers, semaphores, and grants whose lease had already ended when the acquire returned.
func (x *checker) tokenOrder(p *history.Params) verdict.Property {
	if !p.Promises.Tokens {
		return notApplicable("not promised: grants carry no tokens")
	}
	for _, l := range x.Locks {
		for _, grants := range x.comparableTokens(l) {
			x.checkTokens(l.Name, grants)
		}
	}
	unknown := x.tally[index.ExemptNotMeasured] // the number of grants without a token
	note := ""
	switch {
	case unknown > 0 && unknown == len(x.Grants):
		return verdict.Property{Verdict: verdict.Unknown, Detail: "no grant in the history has a token"}
	case unknown > 0:
		note = fmt.Sprintf("; %d without a token were not compared", unknown)
	}
	return x.result(first, "tokens increased over %s%s", humanize.Counted(len(x.Grants)-unknown, "grant"), note)
}

// comparableTokens returns the grants of l in groups whose tokens can be compared, and tallies the
// grants. There is one group for each epoch, because tampering may delete the record, after which
// tokens start again. A grant is left out if it has no token, or if the record was tampered with
// during its acquire, so that its epoch is unknown.
func (x *checker) comparableTokens(l *index.Lock) [][]*index.Grant {
	epochs := make([][]*index.Grant, len(l.Tampered)+1)
	for _, g := range l.Grants {
		epoch := l.Epoch(g.Acquire.To)
		switch before := epochs[epoch]; {
		case g.Token == 0:
			x.tally.Count(index.ExemptNotMeasured)
			continue
		case !l.InEpoch(g, epoch):
			x.tally.Count(index.ExemptTampered)
			continue
		case len(before) == 0:
			// The first grant of an epoch is not tallied, because there is no earlier token to compare.
		case mayBeOneLease(before[len(before)-1], g):
			x.tally.Count(index.ExemptOwnLease)
		default:
			x.tally.Count(index.NotExempt)
		}
		epochs[epoch] = append(epochs[epoch], g)
	}
	return epochs
}

// checkTokens records the violations among grants, which are the grants of one epoch of the named
// lock. It sorts the grants by token, and compares each grant with those that precede it in that
// order.
func (x *checker) checkTokens(lock string, grants []*index.Grant) {
	slices.SortStableFunc(grants, func(a, b *index.Grant) int { return cmp.Compare(a.Token, b.Token) })
	// The loop below visits each grant g in that order, and keeps these three variables up to date.
	var latest *index.Grant // of the grants with a smaller token than g, the last to be requested
	var writer *index.Grant // of the writers that precede g, the one with the greatest token
	equal := 0              // the index of the first grant that has the same token as g
	for i, g := range grants {
		for ; grants[equal].Token < g.Token; equal++ {
			if latest == nil || grants[equal].Sent > latest.Sent {
				latest = grants[equal]
			}
		}
		// Among the grants that precede g and have the same token, look for one that must not share a
		// token with g.
		twin := slices.IndexFunc(grants[equal:i], func(o *index.Grant) bool {
			return o.Mode.Excludes(g.Mode) && !mayBeOneLease(o, g)
		})
		// If g is a downgrade, OldToken is the token that its client had as a writer. Otherwise it is 0.
		downgraded := g.Acquire.Result.OldToken
		switch {
		case latest != nil && g.Acquire.To < latest.Sent:
			// The grant "latest" was requested after g had returned, but has a smaller token.
			x.violate(lock, latest.Acquire.To, 0, []int{g.Acquire.Ended, latest.Acquire.Began, latest.Acquire.Ended},
				"c%d acquired %s with token %d at %s (grant %d); "+
					"c%d requested it at %s and got token %d (grant %d), which is not greater",
				g.Client, lock, g.Token, index.Text(g.Acquire.To), g.ID,
				latest.Client, index.Text(latest.Sent), latest.Token, latest.ID)
		case twin >= 0:
			o := grants[equal+twin]
			x.violate(lock, g.Acquire.To, 0, []int{o.Acquire.Ended, g.Acquire.Began, g.Acquire.Ended},
				"c%d acquired %s at %s (grant %d) and c%d at %s (grant %d) with the same token %d",
				o.Client, lock, index.Text(o.Acquire.To), o.ID, g.Client, index.Text(g.Acquire.To), g.ID, g.Token)
		case downgraded != 0 && writer != nil && writer.Token > downgraded:
			x.violate(lock, max(g.Acquire.To, writer.Acquire.To), 0,
				[]int{g.Acquire.Began, writer.Acquire.Ended, g.Acquire.Ended},
				"c%d downgraded %s from token %d to %d at %s (grant %d), but c%d held it in between, with token %d (grant %d)",
				g.Client, lock, downgraded, g.Token, index.Text(g.Acquire.To), g.ID, writer.Client, writer.Token, writer.ID)
		}
		if g.Mode == history.Exclusive {
			writer = g
		}
	}
}

// mayBeOneLease reports whether two grants may be one lease, because their client acquired the lock
// again while it was still the holder. Such grants may have the same token.
func mayBeOneLease(a, b *index.Grant) bool {
	again := a.Reacquired || b.Reacquired
	return again && a.Client == b.Client && a.Token == b.Token
}
