package linearizability

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// tokenOrder checks that tokens increase in real time: a grant requested after another one
// returned has a greater token, and only readers share a token. No writer's token lies between
// the two tokens of a downgrade.
func (c *Checker) tokenOrder(_ context.Context, p *history.Params) verdict.Property {
	if !p.Promises.Tokens {
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "not promised: grants carry no tokens"}
	}
	x := &c.index
	known := 0
	for i := range x.grants {
		if x.grants[i].token != 0 {
			known++
		}
	}
	x.tally[exemptNoToken] = len(x.grants) - known
	if len(x.grants) > 0 && known == 0 {
		return verdict.Property{Verdict: verdict.Unknown, Detail: "no grant in the history has a token"}
	}
	for i := range x.locks {
		for _, grants := range x.comparableTokens(&x.locks[i]) {
			for _, find := range []func([]int32) (int32, int32, bool){c.decreasingToken, c.duplicateToken} {
				if a, b, found := find(grants); found {
					return x.tokenViolation(&x.grants[a], &x.grants[b])
				}
			}
			if p, found := c.grantWithinDowngrade(grants); found {
				return p
			}
		}
	}
	detail := "tokens increased over " + humanize.Counted(known, "grant")
	if known < len(x.grants) {
		detail += fmt.Sprintf("; %d without a token were not compared", len(x.grants)-known)
	}
	return verdict.Property{Verdict: verdict.OK, Detail: detail}
}

// comparableTokens tallies the grants of a lock that have a token and groups them by epoch,
// because deleting a record resets its tokens.
func (x *index) comparableTokens(l *lockIndex) [][]int32 {
	epochs := make([][]int32, len(l.tampered)+1)
	for _, at := range l.grants {
		g := &x.grants[at]
		epoch := l.epoch(g.ok)
		switch before := epochs[epoch]; {
		case g.token == 0:
			continue
		case !l.inEpoch(g, epoch):
			x.tally.count(exemptTampered)
			continue
		case len(before) == 0:
		case g.sameLease(&x.grants[before[len(before)-1]]):
			x.tally.count(exemptOwnLease)
		default:
			x.tally.count(notExempt)
		}
		epochs[epoch] = append(epochs[epoch], at)
	}
	return epochs
}

// sortGrants returns the grants sorted by key.
func (c *Checker) sortGrants(grants []int32, key func(*grant) int64) []int32 {
	x := &c.index
	c.order = append(c.order[:0], grants...)
	by := func(a, b int32) int { return cmp.Compare(key(&x.grants[a]), key(&x.grants[b])) }
	if !slices.IsSortedFunc(c.order, by) {
		slices.SortStableFunc(c.order, by)
	}
	return c.order
}

// decreasingToken returns two grants of which the later does not have a greater token. It visits
// the grants in order of request, and tracks the greatest token returned before each.
func (c *Checker) decreasingToken(grants []int32) (before, after int32, found bool) {
	x := &c.index
	answered := 0
	top, topExclusive := int32(-1), int32(-1)
	for _, at := range c.sortGrants(grants, func(g *grant) int64 { return g.sent }) {
		g := &x.grants[at]
		for ; answered < len(grants) && x.grants[grants[answered]].ok < g.sent; answered++ {
			a := &x.grants[grants[answered]]
			if top < 0 || a.token > x.grants[top].token {
				top = grants[answered]
			}
			if a.mode == history.Exclusive && (topExclusive < 0 || a.token > x.grants[topExclusive].token) {
				topExclusive = grants[answered]
			}
		}
		if topExclusive >= 0 && g.token <= x.grants[topExclusive].token && !g.sameLease(&x.grants[topExclusive]) {
			return topExclusive, at, true
		}
		if top >= 0 && !g.sameLease(&x.grants[top]) && (g.token < x.grants[top].token ||
			g.mode == history.Exclusive && g.token == x.grants[top].token) {
			return top, at, true
		}
	}
	return 0, 0, false
}

// duplicateToken returns two conflicting grants with the same token.
func (c *Checker) duplicateToken(grants []int32) (a, b int32, found bool) {
	x := &c.index
	order := c.sortGrants(grants, func(g *grant) int64 { return int64(g.token) })
	for i := 0; i < len(order); {
		first := i
		exclusive := -1
		for ; i < len(order) && x.grants[order[i]].token == x.grants[order[first]].token; i++ {
			if x.grants[order[i]].mode == history.Exclusive {
				exclusive = i
			}
		}
		if i-first < 2 || exclusive < 0 || x.oneLease(order[first:i]) {
			continue
		}
		other := first
		if exclusive == first {
			other++
		}
		return min(order[other], order[exclusive]), max(order[other], order[exclusive]), true
	}
	return 0, 0, false
}

// grantWithinDowngrade finds an exclusive grant between the two tokens of a downgrade.
func (c *Checker) grantWithinDowngrade(grants []int32) (_ verdict.Property, found bool) {
	x := &c.index
	var writer *grant // the last one, by tokens
	for _, at := range c.sortGrants(grants, func(g *grant) int64 { return int64(g.token) }) {
		g := &x.grants[at]
		if g.mode == history.Exclusive {
			writer = g
		} else if from := uint64(x.h[g.okEvent].Value); from != 0 && writer != nil && writer.token > from {
			name := x.locks[g.lock].name
			detail := fmt.Sprintf("c%d downgraded %s from token %d to %d at %s (grant %d), but c%d held it in between, with token %d (grant %d)",
				g.client, name, from, g.token, humanize.Time(g.ok), g.id, writer.client, writer.token, writer.id)
			return verdict.Property{Verdict: verdict.Violation, Detail: detail, Lock: name, At: max(g.ok, writer.ok),
				Events: sortedUnique([]int{int(g.invokeEvent), int(writer.okEvent), int(g.okEvent)})}, true
		}
	}
	return verdict.Property{}, false
}

// sameLease reports whether g may be the lease of an older grant that the same client
// acquired again.
func (g *grant) sameLease(older *grant) bool {
	return g.reacquired && g.client == older.client && g.token == older.token
}

// oneLease reports whether grants with the same token may all be one lease that the same
// client acquired repeatedly.
func (x *index) oneLease(grants []int32) bool {
	fresh := 0
	for _, at := range grants {
		g := &x.grants[at]
		if g.client != x.grants[grants[0]].client {
			return false
		}
		if !g.reacquired {
			fresh++
		}
	}
	return fresh <= 1
}

func (x *index) tokenViolation(a, b *grant) verdict.Property {
	var detail string
	if a.token == b.token {
		detail = fmt.Sprintf("c%d acquired %s at %s (grant %d) and c%d at %s (grant %d) with the same token %d",
			a.client, x.locks[a.lock].name, humanize.Time(a.ok), a.id, b.client, humanize.Time(b.ok), b.id, a.token)
	} else {
		detail = fmt.Sprintf("c%d acquired %s with token %d at %s (grant %d); c%d requested it at %s and got token %d (grant %d), which is not greater",
			a.client, x.locks[a.lock].name, a.token, humanize.Time(a.ok), a.id, b.client, humanize.Time(b.sent), b.token, b.id)
	}
	return verdict.Property{Verdict: verdict.Violation, Detail: detail, Lock: x.locks[a.lock].name, At: b.ok,
		Events: sortedUnique([]int{int(a.okEvent), int(b.invokeEvent), int(b.okEvent)})}
}
