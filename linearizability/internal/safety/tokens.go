package safety

// This file checks the property token-order: a grant that came later has a greater fencing token. A
// history does not show in which order the store made its grants, but it has two kinds of evidence:
//
//   - Two holds that exclude each other came in the order in which their clients held the lock.
//   - A grant that had returned before another was requested came first.
//
// The first kind is used for every lock that reports tokens, because a resource that compares
// tokens relies on it. The promise Tokens adds the second kind, which also covers readers,
// semaphores, and grants whose lease had already ended when the acquire returned.
//
// A server fault may reset the tokens. So such faults, which package index calls tampering, divide
// the history of a lock into epochs. Tokens must rise only within an epoch.
//
// The order of two replies is no evidence by itself. For example, two threads of c0 acquire at once, and
// share the lock. The store grants the tokens 1 and 2, and either reply may arrive first.

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// tokensRise checks the fencing tokens of each lock.
func tokensRise(p *timeline.Pass) {
	count := 0
	for _, l := range p.Index.Locks {
		var found []verdict.Symptom
		for _, grants := range comparableTokens(p, l) {
			found = append(found, misordered(p, grants, p.Promises.Tokens)...)
		}
		count += len(found)
		// If the tokens rise within every epoch, also compare them across epochs. A failure there is only
		// a limitation, because it takes a server fault to reset the tokens.
		if len(found) == 0 && len(l.Tampered) > 0 {
			found = misordered(p, slices.DeleteFunc(slices.Clone(l.Grants), func(g *index.Grant) bool { return g.Token == 0 }), false)
			for i := range found {
				found[i].Grade = verdict.GradeLimitation
				found[i].Lacks = "tokens that survive a server fault"
			}
		}
		p.Symptoms = append(p.Symptoms, found...)
	}
	for i := range p.Symptoms {
		p.Symptoms[i].Count = count
	}
	summarizeTokens(p)
}

// summarizeTokens sets the result that token-order has if there is no symptom. It also adds an
// undecided symptom if the lock promises tokens, but none of its grants has one.
func summarizeTokens(p *timeline.Pass) {
	if !p.Promises.Tokens {
		return
	}
	grants := p.Index.Grants
	unknown := p.Tally[index.ExemptNotMeasured] // the number of grants without a token
	p.Held("tokens increased over %s", humanize.Counted(len(grants)-unknown, "grant"))
	switch {
	case unknown > 0 && unknown == len(grants):
		p.Symptoms = append(p.Symptoms, verdict.Symptom{
			Kind: verdict.TokenOrder, Undecided: true, Note: "no token", Lock: grants[0].Lock.Name, Client: grants[0].Client,
			At: grants[0].Acquire.To, Events: []int{grants[0].Acquire.Ended}, Detail: "no grant in the history has a token",
		})
	case unknown > 0:
		p.Result.Detail += fmt.Sprintf("; %d without a token were not compared", unknown)
	}
}

// comparableTokens returns the grants of l in groups whose tokens can be compared, and tallies the
// grants. There is one group for each epoch, because tampering may delete the record, after which
// tokens start again. A grant is left out if it has no token, or if the record was tampered with
// during its acquire, so that its epoch is unknown.
func comparableTokens(p *timeline.Pass, l *index.Lock) [][]*index.Grant {
	tally := &p.Tally
	if !p.Promises.Tokens {
		tally = new(index.Tally) // a verdict has no evidence for what is not promised
	}
	epochs := make([][]*index.Grant, len(l.Tampered)+1)
	for _, g := range l.Grants {
		epoch := l.Epoch(g.Acquire.To)
		switch before := epochs[epoch]; {
		case g.Token == 0:
			tally.Count(index.ExemptNotMeasured)
			continue
		case !l.InEpoch(g, epoch):
			tally.Count(index.ExemptTampered)
			continue
		case len(before) == 0:
			// The first grant of an epoch is not tallied, because there is no earlier token to compare.
		case mayBeOneLease(before[len(before)-1], g):
			tally.Count(index.ExemptOwnLease)
		default:
			tally.Count(index.NotExempt)
		}
		epochs[epoch] = append(epochs[epoch], g)
	}
	return epochs
}

// misordered returns a symptom for each of the grants whose token is out of order. It sorts the
// grants by token, and compares each grant with those that precede it in that order. The argument
// "promised" says whether to use both kinds of evidence, or only the order of the holds.
func misordered(p *timeline.Pass, grants []*index.Grant, promised bool) (found []verdict.Symptom) {
	slices.SortStableFunc(grants, func(a, b *index.Grant) int { return cmp.Compare(a.Token, b.Token) })
	// begins[i] is the earliest start of a hold of grants[i:].
	begins := append(make([]time.Duration, len(grants)), index.Never)
	for i, g := range slices.Backward(grants) {
		begins[i] = min(begins[i+1], g.Acquire.To)
	}
	// The loop below visits each grant g in that order, and keeps these variables up to date.
	var latest *index.Grant     // of the grants with a smaller token than g, the last to be requested
	var writer *index.Grant     // of the writers visited so far, the one with the greatest token
	var rivals []fencedHold     // of the holds visited so far, those that may still cause a contradiction
	equal := 0                  // the index of the first grant that has the same token as g
	kept := 0                   // the number of rivals after the last were dropped
	var lastBegun time.Duration // the latest start of a rival
	for i, g := range grants {
		for ; grants[equal].Token < g.Token; equal++ {
			if latest == nil || grants[equal].Sent > latest.Sent {
				latest = grants[equal]
			}
		}
		var s *verdict.Symptom
		if promised {
			s = againstCalls(g, latest, writer, grants[equal:i])
		}
		// The holds of a semaphore may overlap, so they show no order. Nor does a hold whose lease had
		// already ended when it was granted.
		if p.Permits() == 1 && !g.Holds[0].ExpiredWhenGranted() {
			if len(rivals) >= 2*kept { // a scan for each grant would be quadratic if few can be dropped
				rivals = slices.DeleteFunc(rivals, func(o fencedHold) bool { return o.Token < g.Token && o.over < begins[i] })
				kept = len(rivals)
			}
			h := newFenced(p, g)
			// If both kinds of evidence give a symptom, prefer a StaleToken, because it shows the harm: a
			// resource would accept a stale holder.
			// A hold with a lower token contradicts h only if it came later. That saves a scan of all rivals
			// for each grant of a lock that is never released.
			suspects := rivals
			if equal == i && lastBegun < min(h.over, h.Acquire.To) {
				suspects = nil
			}
			lastBegun = max(lastBegun, h.From)
			if other := againstHolds(p, h, suspects); other != nil && (s == nil || other.Kind == verdict.StaleToken) {
				s = other
			}
			rivals = append(rivals, h)
		}
		if s != nil {
			found = append(found, *s)
		}
		if g.Mode == history.Exclusive {
			writer = g
		}
	}
	return found
}

// A fencedHold is the part of a hold in which the holder used the token of its grant.
type fencedHold struct {
	*index.Hold
	// over is the earliest time at which the lease may have ended without a bug in the lock.
	over time.Duration
}

// newFenced returns the hold in which the holder of g used g.Token.
func newFenced(p *timeline.Pass, g *index.Grant) fencedHold {
	// A reentry may take a new lease, but reports no token for it. So the token is known to be right
	// only for the part of the hold before such a reentry.
	h := splitAtReentry(nil, p, g.Holds[0])[0]
	return fencedHold{h, max(h.Acquire.From, ExcusedEnd(p)(h))}
}

// againstHolds returns a symptom if h and one of the rivals contradict their tokens (see
// contradicts), and otherwise nil. The rivals must be holds whose tokens are no greater than that
// of h.
func againstHolds(p *timeline.Pass, h fencedHold, rivals []fencedHold) *verdict.Symptom {
	i := slices.IndexFunc(rivals, func(o fencedHold) bool { return contradicts(p, o, h) })
	if i < 0 {
		return nil
	}
	first, second := h, rivals[i]
	if second.Began < first.Began {
		first, second = second, first
	}
	events := []int{first.Began, second.Began}
	if first.To <= second.From {
		return tokenSymptom(second.Grant, events,
			"c%d was granted %s with token %d at %s (grant %d), after c%d had held it with token %d (grant %d)", second.Client,
			second.Lock, second.Token, index.Text(second.From), second.Grant.ID, first.Client, first.Token, first.Grant.ID)
	}
	// The holds overlap, so one holder is stale. A resource that checks fencing tokens rejects a stale
	// holder only if that holder has a lower token than its successor. Here the token is not lower, so
	// the resource would accept the stale holder.
	s := tokenSymptom(second.Grant, events,
		"c%d was granted token %d while c%d had token %d, so the holder whose lease has ended is not fenced off",
		second.Client, second.Token, first.Client, first.Token)
	s.Kind = verdict.StaleToken
	s.Note = "the stale holder's token is not lower"
	return s
}

// contradicts reports whether the order of two holds contradicts their tokens. Normally that means
// that the hold "higher" must have come first, or that two clients had the same token. The token of
// "lower" must be no greater than that of "higher". If the holds overlap without an excuse, neither
// can have come first, and MutualExclusion reports them instead.
func contradicts(p *timeline.Pass, lower, higher fencedHold) bool {
	sameClient := lower.Client == higher.Client
	inOrder := lower.over <= higher.From
	reversed := higher.over <= lower.From
	switch {
	case !lower.Mode.Excludes(higher.Mode):
		return false
	case lower.Token == higher.Token:
		// A client that acquires a lock that it still has may get the same lease back, with its token.
		return !sameClient && (inOrder || reversed)
	case sameClient && p.Contract.SharedByThreads:
		// The threads do not exclude each other, so only their calls put them in order.
		return higher.Acquire.To < lower.Acquire.From
	}
	return reversed && !inOrder && !takenBeforeReply(p, lower.Grant, higher.Grant)
}

// takenBeforeReply reports whether the lease of g may have been taken over by the grant "next" before
// the acquire of g returned. For example, the store grants c0 the token 1, but the reply is slow.
// Meanwhile c1 takes over too early, with the token 2, and releases the lock. Then the reply arrives.
// c0 holds the lock after c1, but the tokens are in the order of the grants, and they fence c0 off.
//
// A lock that gives c0 an old token after c1's release looks the same until c0 uses its lease. So the
// token is blamed only if the first renewal or release of g succeeded.
// The release of a reader may succeed either way, because a reader may have a record of its own, which
// a takeover need not change.
//
// The lock must also promise Tokens, and a ShortestLease that the takeover cut short, because only
// then does lock-linearizability report the takeover instead.
func takenBeforeReply(p *timeline.Pass, g, next *index.Grant) bool {
	lasted := next.Acquire.To - g.Acquire.From // the lease of g lasted at most this long
	if !p.Promises.Tokens || lasted < 0 || lasted >= p.Promises.ShortestLease {
		return false
	}
	calls := g.CallsOf(history.OpRenew, history.OpExtend, history.OpRelease)
	return len(calls) == 0 || !calls[0].Succeeded() || g.Mode == history.Shared && calls[0].Op == history.OpRelease
}

// againstCalls returns a symptom if the token of g breaks one of the three rules below, and
// otherwise nil. The arguments "latest" and "writer" are the variables of those names in
// misordered. The grants "twins" have the same token as g.
//
//   - If one grant had returned before a second was requested, the second does not have a smaller
//     token.
//   - Two grants have the same token only if both are readers, or if they may be one lease that a
//     client acquired twice.
//   - A downgrade replaces a client's token with a new one. No writer has a token between the two,
//     because the client that downgrades holds the lock throughout.
func againstCalls(g, latest, writer *index.Grant, twins []*index.Grant) *verdict.Symptom {
	lock := g.Lock.Name
	twin := slices.IndexFunc(twins, func(o *index.Grant) bool { return o.Mode.Excludes(g.Mode) && !mayBeOneLease(o, g) })
	// If g is a downgrade, OldToken is the token that its client had as a writer. Otherwise it is 0.
	downgraded := g.Acquire.Result.OldToken
	switch {
	case latest != nil && g.Acquire.To < latest.Sent:
		return tokenSymptom(latest, []int{g.Acquire.Ended, latest.Acquire.Began, latest.Acquire.Ended},
			"c%d acquired %s with token %d at %s (grant %d); c%d requested it at %s and got token %d (grant %d), which is not greater",
			g.Client, lock, g.Token, index.Text(g.Acquire.To), g.ID, latest.Client, index.Text(latest.Sent), latest.Token, latest.ID)
	case twin >= 0:
		o := twins[twin]
		return tokenSymptom(g, []int{o.Acquire.Ended, g.Acquire.Began, g.Acquire.Ended},
			"c%d acquired %s at %s (grant %d) and c%d at %s (grant %d) with the same token %d",
			o.Client, lock, index.Text(o.Acquire.To), o.ID, g.Client, index.Text(g.Acquire.To), g.ID, g.Token)
	case downgraded != 0 && writer != nil && writer.Token > downgraded:
		s := tokenSymptom(g, []int{g.Acquire.Began, writer.Acquire.Ended, g.Acquire.Ended},
			"c%d downgraded %s from token %d to %d at %s (grant %d), but c%d held it in between, with token %d (grant %d)",
			g.Client, lock, downgraded, g.Token, index.Text(g.Acquire.To), g.ID, writer.Client, writer.Token, writer.ID)
		s.At = max(s.At, writer.Acquire.To)
		return s
	}
	return nil
}

// tokenSymptom returns the symptom that the token of g is out of order.
func tokenSymptom(g *index.Grant, events []int, format string, args ...any) *verdict.Symptom {
	return &verdict.Symptom{
		Kind:   verdict.TokenOrder,
		Note:   "its token is not greater",
		Lock:   g.Lock.Name,
		Client: g.Client,
		At:     g.Acquire.To,
		Events: index.SortedUnique(events),
		Detail: fmt.Sprintf(format, args...),
	}
}

// mayBeOneLease reports whether two grants may be one lease, because their client acquired the lock
// again while it was still the holder. Such grants may have the same token.
func mayBeOneLease(a, b *index.Grant) bool {
	again := a.Reacquired || b.Reacquired
	return again && a.Client == b.Client && a.Token == b.Token
}
