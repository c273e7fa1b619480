package linearizability

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// notices collects the late loss notifications.
type notices struct {
	late          int
	worst, taker  *grant
	worstSize     int64
	worstDeadline int64
}

// lossNotice checks that a holder is notified within NoticeSlack after its lease expired locally
// or, if it has no local expiry, after another client acquired the lock. Pauses do not count. A
// holder that has released the lock, closed its client or crashed need not be notified.
//
//	expire         deadline
//	  |--slack-----|              running
//	  |--[ paused ]--slack-----|  paused in between
func (c *Checker) lossNotice(_ context.Context, p *history.Params) Property {
	x := &c.index
	if !p.Promises.LossNotice {
		return Property{Verdict: NotApplicable, Detail: "not promised: a holder may learn of its loss late, or never"}
	}
	if p.NoticeSlack == 0 {
		return Property{Verdict: NotApplicable, Detail: "notice_slack not given"}
	}
	n := notices{}
	for i := range x.locks {
		grants := x.locks[i].grants
		var later, laterExclusive []*grant // the next one is last
		for k := len(grants) - 1; k >= 0; k-- {
			g := &x.grants[grants[k]]
			rivals := later
			switch {
			case p.Promises.Holders > 1:
				rivals = nil // they may hold other permits
			case g.mode == history.Shared:
				rivals = laterExclusive
			}
			if loss, taker := x.loss(g, g.successor(rivals, p.Promises.Tokens)); loss != unset {
				n.check(x, g, taker, loss, int64(p.NoticeSlack))
			}
			later = append(later, g)
			if g.mode == history.Exclusive {
				laterExclusive = append(laterExclusive, g)
			}
		}
	}
	if n.late == 0 {
		detail := fmt.Sprintf("losses reported in time: %d", x.tally[notExempt]+x.tally[exemptStalled])
		if open := x.tally[exemptRunEnded]; open > 0 {
			detail += fmt.Sprintf("; the run ended before %d more were due", open)
		}
		return Property{Verdict: OK, Detail: detail}
	}
	return n.violation(x)
}

// successor returns the last element of rivals, all of which returned after g, or nil. It skips
// those whose token and lease show that they held the lock before g and only responded late.
func (g *grant) successor(rivals []*grant, tokens bool) *grant {
	for _, r := range slices.Backward(rivals) {
		if earlier := tokens && r.token != 0 && r.token < g.token && r.expiry <= g.ok; !earlier {
			return r
		}
	}
	return nil
}

// loss returns when g was lost, or unset if its holder need not be notified. That is its local
// expiry or, without one, the time of rival, the next conflicting grant.
func (x *index) loss(g, rival *grant) (at int64, taker *grant) {
	if at = g.expire; at == unset && rival != nil {
		at, taker = rival.ok, rival
	}
	switch {
	case orNever(earliest(g.release, g.crash)) <= at:
	case taker != nil && taker.reacquired && taker.client == g.client:
		x.tally.count(exemptOwnLease)
	case taker != nil && orNever(g.tampered) <= at:
		x.tally.count(exemptTampered) // the holder learns of that when it renews
	default:
		return at, taker
	}
	return unset, nil
}

func (n *notices) check(x *index, g, taker *grant, loss, slack int64) {
	explained, early := earliest(g.lost, g.release, g.crash, g.closed), exemptClientLeft
	switch explained {
	case unset:
		explained, early = x.end, exemptRunEnded
	case g.lost:
		early = notExempt
	}
	deadline, missed := x.checkDeadline(g.client, loss, explained, slack, early)
	if !missed {
		return
	}
	n.late++
	size := explained - deadline
	if n.worst == nil || size > n.worstSize {
		n.worst, n.taker, n.worstSize, n.worstDeadline = g, taker, size, deadline
	}
}

func (n *notices) violation(x *index) Property {
	g := n.worst
	why := "its lease ended at " + humanize.Time(g.expire) + " by its own clock"
	if n.taker != nil {
		why = fmt.Sprintf("c%d acquired the lock at %s (grant %d)", n.taker.client, humanize.Time(n.taker.ok), n.taker.id)
	}
	explained := "was never told of its loss"
	if g.lost != unset {
		explained = fmt.Sprintf("was told of its loss at %s, %s late", humanize.Time(g.lost), humanize.Time(g.lost-n.worstDeadline))
	}
	detail := fmt.Sprintf("c%d held %s (grant %d) and %s: %s, notice was due by %s",
		g.client, x.locks[g.lock].name, g.id, explained, why, humanize.Time(n.worstDeadline))
	if n.late > 1 {
		detail += fmt.Sprintf(" (the worst of %d)", n.late)
	}
	events := []int{int(g.okEvent)}
	if g.endEvent >= 0 {
		events = append(events, int(g.endEvent))
	}
	return Property{Verdict: Violation, Detail: detail, Lock: x.locks[g.lock].name, At: n.worstDeadline,
		Count: n.late, Size: n.worstSize, Events: sortedUnique(events)}
}

// afterRunning returns the time at which the client has run for d since from. pauses must be
// sorted by start.
func afterRunning(pauses []history.Interval, client int, from, d int64) int64 {
	end := from + d
	for _, f := range pauses {
		if f.Client != client && f.Client != history.AllClients || int64(f.To) <= from {
			continue
		}
		if int64(f.From) > end {
			break
		}
		end += int64(f.To) - max(int64(f.From), from)
		from = int64(f.To)
	}
	return end
}

// earliest returns the earliest of the times that are set, or unset.
func earliest(times ...int64) int64 {
	first := unset
	for _, t := range times {
		if t != unset && (first == unset || t < first) {
			first = t
		}
	}
	return first
}
