package safety

// This file has the part of rule 2 that concerns a lease's answers. A lease that has ended must not tell its
// holder otherwise, either when it is asked or when it is renewed.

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

// validAnswers checks what a lease answers when its holder asks whether it is still valid
// (history.OpAsk). It must answer "valid" during the hold, and "not valid" afterwards. So both of
// these answers are wrong:
//
//	hold     |==================|
//	answer        "not valid"        "valid"
//
// A hold lasts until the holder is told that its lease has ended, and that notice may come up to
// NoticeSlack late. So "not valid" is also accepted in the last NoticeSlack of a hold.
func validAnswers(p *timeline.Pass) {
	asked := 0
	for i := range p.Index.Events {
		switch e := &p.Index.Events[i]; {
		case e.Op == history.OpAsk && e.TTL > 0:
			// The answer is "valid", and e.TTL is the remaining time.
			asked++
			checkValid(p, i, p.Index.ByGrant[e.Grant].Holds)
		case e.Op == history.OpAsk:
			// The answer is "not valid".
			asked++
			checkInvalid(p, i, p.Index.ByGrant[e.Grant].Holds, p.NoticeSlack)
		}
	}
	// Tally the answers that were judged. These are all answers except those that checkInvalid has
	// already tallied as exempt.
	p.Tally[index.NotExempt] = asked - p.Tally[index.ExemptCutShort] - p.Tally[index.ExemptStalled]
	if asked > 0 {
		p.Held("%s about the validity of a lease, none wrong", humanize.Counted(asked, "answer"))
	}
}

// wrongAnswer records a violation for event i, which is a wrong answer to a query of a lease's
// validity. The cause parameter is the event that contradicts the answer, or -1. The parameter
// "size" is the time by which the answer is wrong. The format and its arguments complete the
// sentence "the lease said that it is ...".
func wrongAnswer(p *timeline.Pass, i, cause int, size time.Duration, format string, args ...any) {
	e := &p.Index.Events[i]
	p.Violate(e.Lock, e.Time(), size, []int{p.Index.ByGrant[e.Grant].Acquire.Ended, cause, i},
		"c%d's lease of %s (grant %d) said at %s that it is %s",
		e.Client, e.Lock, e.Grant, index.Text(e.Time()), fmt.Sprintf(format, args...))
}

// checkValid checks event i, a query that was answered with "valid", against the holds of its
// grant. If the hold had ended before the query was made, checkValid records a violation.
func checkValid(p *timeline.Pass, i int, holds []*index.Hold) {
	e := &p.Index.Events[i]
	h := holdAt(holds, e.Time())
	if mayOutlastDeadline(p, h, e) {
		return
	}
	end := h.Known        // when the holder certainly knew that the hold had ended
	since := e.Earliest() // the earliest time to which the answer can refer
	if h.EndOp == history.OpRelease {
		// A lease may still answer "valid" while its release is in progress.
		end = h.Grant.Release.ReturnedAt()
	}
	if end < since {
		reason := map[history.Op]string{
			history.OpExpire:  "by its holder's clock",
			history.OpLost:    "reported lost",
			history.OpRelease: "released",
		}
		wrongAnswer(p, i, h.Ended, since-end, "valid for %s, but it ended at %s (%s)",
			index.Text(e.TTL), index.Text(end), cmp.Or(reason[h.EndOp], h.EndOp.String()))
	}
}

// holdAt returns the hold to which an answer at the given time refers: the last of holds that had begun by then.
func holdAt(holds []*index.Hold, at time.Duration) *index.Hold {
	h := holds[0]
	for _, resumed := range holds[1:] {
		if resumed.From <= at {
			h = resumed
		}
	}
	return h
}

// mayOutlastDeadline reports whether the answer e, "valid", may be true although h has expired. A deadline is
// cautious, so a library that asks its server may find the lease still there.
func mayOutlastDeadline(p *timeline.Pass, h *index.Hold, e *history.Event) bool {
	return h.EndOp == history.OpExpire && h.To < e.Earliest() && e.Confirmed && !p.Promises.EndIsFinal
}

// noStaleAnswer checks the answers that may outlast a deadline. Such an answer is wrong if another client had
// the lock during the whole query. For example, the library checks that its key exists, but not who owns it.
func noStaleAnswer(p *timeline.Pass) {
	for i := range p.Index.Events {
		e := &p.Index.Events[i]
		if e.Op != history.OpAsk || e.TTL <= 0 {
			continue
		}
		h := holdAt(p.Index.ByGrant[e.Grant].Holds, e.Time())
		if !mayOutlastDeadline(p, h, e) {
			continue
		}
		rival := p.Takeover(h, h.From, e.Earliest())
		for rival != nil && rival.To < e.Time() {
			rival = p.Takeover(h, rival.From+1, e.Earliest())
		}
		if rival == nil || mayHaveRegained(p, h, e.Time()) || p.Exempts(p.ServerFault(rival) <= e.Time(), index.ExemptTampered) {
			continue
		}
		s := verdict.Symptom{Kind: verdict.WrongValidity, Note: "is told so wrongly", Lock: h.Lock, Client: h.Client, At: e.Time()}
		p.Report(s, []int{h.Began, rival.Began, i}, "was told at %s that it holds %s (grant %d), while c%d held it (grant %d)",
			index.Text(e.Time()), h.Lock, e.Grant, rival.Client, rival.Grant.ID)
	}
}

// checkInvalid checks event i, a query that was answered with "not valid", against the holds of its
// grant. It records a violation if a hold had begun before the query, and went on after the answer
// for longer than the duration "slack". Time in which the client was paused does not count toward
// that duration.
func checkInvalid(p *timeline.Pass, i int, holds []*index.Hold, slack time.Duration) {
	e := &p.Index.Events[i]
	for _, h := range holds {
		to := min(h.To, p.End)
		until := index.Text(h.To)
		if h.Ended < 0 {
			until = "the end of the run"
		}
		switch {
		case h.From > e.Earliest() || h.To <= e.Time()+slack:
			// This hold began after the query or ended in time, so it agrees with the answer.
		case p.End <= e.Time()+slack:
			p.Tally.Count(index.ExemptCutShort)
		case to <= p.Index.Deadline(h.Client, e.Time(), slack):
			p.Tally.Count(index.ExemptStalled)
		default:
			wrongAnswer(p, i, h.Ended, to-e.Time(), "not valid, but its holder considered it valid until %s", until)
		}
	}
}

// noStaleRenewal checks that a renewal fails if another client has taken the lock over before the
// renewal began. For example, the lease of c0 expires, c1 is granted the lock, and c0 then renews.
// If the renewal succeeded, c0 would believe that it had held the lock all along. A success is
// allowed only if c0 may have got the lock back; see mayHaveRegained.
func noStaleRenewal(p *timeline.Pass) {
	for _, g := range p.Index.Grants {
		h := g.Holds[0]
		for _, k := range g.CallsOf(history.OpRenew, history.OpExtend) {
			rival := p.Takeover(h, h.From, k.From)
			if !k.Succeeded() || rival == nil || mayHaveRegained(p, h, k.To) {
				continue
			}
			s := verdict.Symptom{
				Kind: verdict.StaleRenewal, Note: "renews a lease that has ended",
				Lock: h.Lock, Client: h.Client, At: k.To,
			}
			p.Report(s, []int{h.Began, rival.Began, k.Ended},
				"renewed its lease of %s at %s (grant %d), though c%d had been granted the lock at %s (grant %d)",
				h.Lock, index.Text(k.To), g.ID, rival.Client, index.Text(rival.From), rival.Grant.ID)
			break
		}
	}
}

// mayHaveRegained reports whether the lock's record may, by the given time, again show the client
// of h as the holder.
func mayHaveRegained(p *timeline.Pass, h *index.Hold, at time.Duration) bool {
	g := h.Grant
	// The client may have acquired or reentered the lock in the meantime.
	retaken := g.Retaken <= at || h.Grant.LastSuccess(history.OpReenter, at) != nil
	// A change of the record from outside may have put an older record back.
	restored := slices.ContainsFunc(g.Lock.Edited, func(edit time.Duration) bool { return h.From <= edit && edit <= at })
	return p.Exempts(retaken, index.ExemptOwnLease) || p.Exempts(restored, index.ExemptTampered)
}
