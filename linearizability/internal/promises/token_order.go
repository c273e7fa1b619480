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

// tokenOrder checks that tokens increase in real time: a grant requested after another one
// returned has a greater token, and only readers share a token. No writer's token lies between
// the two tokens of a downgrade. Unlike rule 1, it also covers readers, semaphores and grants that were never valid.
func (x *checker) tokenOrder(p *history.Params) verdict.Property {
	if !p.Promises.Tokens {
		return notApplicable("not promised: grants carry no tokens")
	}
	for _, l := range x.Locks {
		for _, grants := range x.comparableTokens(l) {
			x.checkTokens(l.Name, grants)
		}
	}
	unknown, note := x.tally[index.ExemptNotMeasured], ""
	switch {
	case unknown > 0 && unknown == len(x.Grants):
		return verdict.Property{Verdict: verdict.Unknown, Detail: "no grant in the history has a token"}
	case unknown > 0:
		note = fmt.Sprintf("; %d without a token were not compared", unknown)
	}
	return x.result(first, "tokens increased over %s%s", humanize.Counted(len(x.Grants)-unknown, "grant"), note)
}

// comparableTokens tallies the grants of a lock that have a token and groups them by epoch,
// because deleting a record resets its tokens.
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
		case mayBeOneLease(before[len(before)-1], g):
			x.tally.Count(index.ExemptOwnLease)
		default:
			x.tally.Count(index.NotExempt)
		}
		epochs[epoch] = append(epochs[epoch], g)
	}
	return epochs
}

// checkTokens visits grants in the order of their tokens, and compares each with those before it.
func (x *checker) checkTokens(lock string, grants []*index.Grant) {
	slices.SortStableFunc(grants, func(a, b *index.Grant) int { return cmp.Compare(a.Token, b.Token) })
	var latest, writer *index.Grant // of those so far: the last to be requested, and the last writer
	equal := 0                      // the first grant with the current token
	for i, g := range grants {
		for ; grants[equal].Token < g.Token; equal++ {
			if latest == nil || grants[equal].Sent > latest.Sent {
				latest = grants[equal]
			}
		}
		twin := slices.IndexFunc(grants[equal:i], func(o *index.Grant) bool {
			return o.Mode.Excludes(g.Mode) && !mayBeOneLease(o, g)
		})
		downgraded := g.Acquire.Result.OldToken
		switch {
		case latest != nil && g.Acquire.To < latest.Sent:
			x.violate(lock, latest.Acquire.To, 0, []int{g.Acquire.Ended, latest.Acquire.Began, latest.Acquire.Ended},
				"c%d acquired %s with token %d at %s (grant %d); c%d requested it at %s and got token %d (grant %d), which is not greater",
				g.Client, lock, g.Token, index.Text(g.Acquire.To), g.ID, latest.Client, index.Text(latest.Sent), latest.Token, latest.ID)
		case twin >= 0:
			o := grants[equal+twin]
			x.violate(lock, g.Acquire.To, 0, []int{o.Acquire.Ended, g.Acquire.Began, g.Acquire.Ended},
				"c%d acquired %s at %s (grant %d) and c%d at %s (grant %d) with the same token %d",
				o.Client, lock, index.Text(o.Acquire.To), o.ID, g.Client, index.Text(g.Acquire.To), g.ID, g.Token)
		case downgraded != 0 && writer != nil && writer.Token > downgraded:
			x.violate(lock, max(g.Acquire.To, writer.Acquire.To), 0, []int{g.Acquire.Began, writer.Acquire.Ended, g.Acquire.Ended},
				"c%d downgraded %s from token %d to %d at %s (grant %d), but c%d held it in between, with token %d (grant %d)",
				g.Client, lock, downgraded, g.Token, index.Text(g.Acquire.To), g.ID, writer.Client, writer.Token, writer.ID)
		}
		if g.Mode == history.Exclusive {
			writer = g
		}
	}
}

// mayBeOneLease reports whether two grants may be a lease that its client acquired again.
func mayBeOneLease(a, b *index.Grant) bool {
	again := a.Reacquired || b.Reacquired
	return again && a.Client == b.Client && a.Token == b.Token
}
