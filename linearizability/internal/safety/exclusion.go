package safety

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/model"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

var exclusionRules = []timeline.Rule{
	{Property: verdict.MutualExclusion, Check: MutualExclusion, AnyRun: true},
	{Property: verdict.TokenOrder, Check: tokensRise, AnyRun: true},
	{Property: verdict.ValidAnswers, Check: noStaleRenewal, AnyRun: true},
	{Property: verdict.MutualExclusion, Check: noOverwrite},
	{Property: verdict.MutualExclusion, Check: workArrivesInOrder},
}

// MutualExclusion asks porcupine whether the holds of each lock are linearizable. If they are not, it
// asks again with their excuses. The overlap is then a limitation, or else a violation.
func MutualExclusion(p *timeline.Pass) {
	count := 0 // of the grants that overlap, in locks with a violation
	for lock := range p.Holds {
		holds := Holds(p, lock)
		cases, excess := len(holds), 0
		if !p.IsApplication() {
			cases, excess = p.Contention(ExcusingModel(p), p.Index.Locks[lock], holds)
		}
		p.Tally[index.NotExempt] += cases
		overlap := conflict(p, model.Lock{Permits: p.Permits()}, holds, RecordedEnd(p))
		if overlap == nil {
			continue
		}
		if unexcused := conflict(p, ExcusingModel(p), holds, ExcusedEnd(p)); unexcused != nil && !p.Promises.FencedOnly {
			p.Symptoms, count = append(p.Symptoms, describeOverlap(p, unexcused)), count+max(1, excess)
		} else {
			p.Symptoms = append(p.Symptoms, limitation(p, overlap))
		}
	}
	for i := range p.Symptoms {
		p.Symptoms[i].Count = count
	}
}

// conflict returns holds that are not linearizable, or nil. If porcupine cannot tell, it reports that.
func conflict(p *timeline.Pass, m model.Lock, holds []*index.Hold, end func(*index.Hold) time.Duration) []*index.Hold {
	found, err := p.Conflict(m, holds, end)
	if err != nil {
		p.Symptoms = append(p.Symptoms, verdict.Symptom{
			Kind: verdict.TwoHolders, Undecided: true, Note: "undecided", Lock: holds[0].Lock,
			Events: []int{holds[0].Began}, Detail: "undecided: " + err.Error(),
		})
	}
	return found
}

// Holds returns the holds of the lock with an index. Two calls imply further ones: a downgrade keeps writers
// out while it lasts, and a reentry of a lease that has ended has the lock at some instant.
func Holds(p *timeline.Pass, lock int) (holds []*index.Hold) {
	for _, h := range p.Holds[lock] {
		if !p.Exempts(h.ExpiredWhenGranted(), index.ExemptMayHaveExpired) {
			holds = append(holds, splitAtReentry(p, h)...)
		}
		implied := *h
		implied.Token = 0
		if k := h.Grant.LastSuccess(history.OpDowngrade, index.Never); k != nil && h.EndOp == history.OpRelease {
			implied.Mode, implied.From = history.Shared, h.To
			implied.To = max(h.To, min(k.To, h.Acquire.From+p.ShortestLease))
			holds = append(holds, &implied)
		} else if k := h.Grant.LastSuccess(history.OpReenter, index.Never); k != nil && endedBefore(h, k) {
			implied.Acquire, implied.From, implied.To, implied.Confirmed = k.Span, k.To, k.From, k.From
			implied.Began, implied.Confirmation = k.Ended, k.Ended
			if k.Mode == history.Shared { // a read lock inside a write lock
				implied.Mode = history.Shared
			}
			holds = append(holds, &implied)
		}
	}
	slices.SortStableFunc(holds, func(a, b *index.Hold) int { return cmp.Compare(a.From, b.From) })
	return holds
}

// splitAtReentry returns h, split wherever a reentry may have taken a new lease after the first had expired. A later
// answer "valid" is about the new lease, and does not claim that the lock was held all along.
func splitAtReentry(p *timeline.Pass, h *index.Hold) []*index.Hold {
	k := lastRetake(p, h, min(h.Confirmed, h.To-1))
	if k == nil || k.To <= max(h.From, p.UnavoidableExpiry(h)) {
		return []*index.Hold{h}
	}
	before, after := *h, *h
	before.To, before.Confirmed, after.From = k.To, 0, k.To
	for i := h.Began; i < k.Ended; i++ {
		if e := &p.Index.Events[i]; e.Op == history.OpAsk && e.Grant == h.Grant.ID && e.TTL > 0 {
			before.Confirmed, before.Confirmation = e.Earliest(), i
		}
	}
	return append(splitAtReentry(p, &before), &after)
}

// lastRetake returns the last reentry up to a time that may have asked the server for a lease in the mode of h, or nil.
func lastRetake(p *timeline.Pass, h *index.Hold, by time.Duration) *index.Call {
	for _, k := range slices.Backward(h.Grant.CallsOf(history.OpReenter)) {
		if !k.Succeeded() || k.To > by {
			continue
		}
		last := p.LastRequest(h.Client, k.To)
		local := last.Op == history.OpRequest && last.Time() < k.From
		weaker := k.Mode == history.Shared && h.Mode != history.Shared
		if !local && !weaker {
			return k
		}
	}
	return nil
}

// endedBefore reports whether h is the last hold of its grant, and was known to be over when k began.
func endedBefore(h *index.Hold, k *index.Call) bool {
	return h.Known <= k.From && h == h.Grant.LastHold()
}

// RecordedEnd returns the function that gives the earliest time at which a hold has ended. A unit of work
// is recorded a little after it began.
func RecordedEnd(p *timeline.Pass) func(*index.Hold) time.Duration {
	if !p.IsApplication() {
		return timeline.OwnEnd
	}
	return func(h *index.Hold) time.Duration {
		end := h.To - limits.WorkSlack
		for _, s := range slices.Backward(p.Stalls) {
			if s.From < h.To && s.To > end {
				end -= min(s.To, h.To) - s.From
			}
		}
		return end
	}
}

// ExcusingModel returns the model for holds with their excuses. Only a declaration lets threads share a permit.
func ExcusingModel(p *timeline.Pass) model.Lock {
	return model.Lock{Permits: p.Permits(), ThreadsShare: p.Contract.SharedByThreads}
}

// ExcusedEnd is like RecordedEnd, but lets a hold end with its excuse.
func ExcusedEnd(p *timeline.Pass) func(*index.Hold) time.Duration {
	recorded := RecordedEnd(p)
	return func(h *index.Hold) time.Duration { return min(recorded(h), excuse(p, h)) }
}

// excuse returns from when h may overlap other holds without a bug in the lock, or Never. A holder with
// a deadline knows when its lease may expire, and an answer "valid" means that the lease has no excuse before then.
func excuse(p *timeline.Pass, h *index.Hold) time.Duration {
	switch {
	case p.IsApplication():
		return min(p.ServerFault(h), workUnderWay(p, h))
	case p.Profile.HasDeadline(h.Client):
		return p.ServerFault(h)
	}
	return min(p.ServerFault(h), max(p.UnavoidableExpiry(h), h.Confirmed))
}

// lacksCancellation is what an application lacks if workUnderWay excuses it.
const lacksCancellation = "a way to cancel work that has already begun"

// workUnderWay returns the start of a fault that held up work which had already begun, or Never. A
// paused replica must stop once it could know of its loss: a renewal interval after its next request, and a
// lease after the pause in any case. A replica that waits for a message runs, so a delay excuses one unit.
// A long stall is like a pause of unknown end, and explains at most the last lease of the work.
func workUnderWay(p *timeline.Pass, h *index.Hold) time.Duration {
	first := index.Never
	for _, pause := range p.Pauses(h.Client) {
		asked := p.NextRequest(h.Client, pause.To)
		inTime := p.Running(pause.To, h.To) <= p.TTL && p.Running(asked, h.To) <= limits.ReplicaNotice(p.TTL)
		if inTime && pause.Overlaps(h.Acquire.From, h.To) {
			first = min(first, pause.From)
		}
	}
	for _, stall := range p.LongStalls() {
		if stall.Overlaps(h.Acquire.From, h.To) {
			first = min(first, max(stall.From, h.To-p.TTL))
		}
	}
	for _, f := range p.Faults {
		delays := f.Impact() == fault.Delays && f.Target == h.Client
		if delays && len(h.Units) == 1 && f.Overlaps(h.Acquire.From, h.From) {
			first = min(first, f.From)
		}
	}
	return first
}

// limitation describes an overlap that has an excuse, and counts that.
func limitation(p *timeline.Pass, overlap []*index.Hold) verdict.Symptom {
	s, why := describeOverlap(p, overlap), index.ExemptMayHaveExpired
	s.Grade, s.Lacks = verdict.GradeLimitation, "a deadline"
	hitByServer := func(h *index.Hold) bool { return p.ServerFault(h) <= s.At }
	stale := slices.MinFunc(overlap, func(a, b *index.Hold) int { return cmp.Compare(excuse(p, a), excuse(p, b)) })
	switch {
	case slices.ContainsFunc(overlap, hitByServer):
		s.Lacks, why = "a defense against a server that breaks its contract", index.ExemptTampered
	case p.Contract.SharedByThreads && conflict(p, ExcusingModel(p), overlap, timeline.OwnEnd) == nil:
		s.Kind, s.Note, s.Lacks, why = verdict.SharedByThreads, "granted to a second thread", "exclusion between threads", index.ExemptOwnLease
	case p.IsApplication():
		s.Kind, s.Lacks = verdict.StaleHolder, lacksCancellation
	default:
		s.Kind, s.Note = verdict.StaleHolder, fmt.Sprintf("c%d is a stale holder", stale.Client)
	}
	p.Tally.Count(why)
	return s
}

// describeOverlap returns the symptom of holds that are not linearizable.
func describeOverlap(p *timeline.Pass, overlap []*index.Hold) verdict.Symptom {
	s := p.Overlap(overlap)
	for _, h := range overlap {
		if p.IsProbe() && h.Confirmed >= s.At && h.From < s.At { // this answer is why it has no excuse
			s.Events = append(s.Events, h.Confirmation)
		}
	}
	if !p.IsApplication() {
		return s
	}
	// A replica that was held up may come back in the middle of its successor's work.
	stale, successor := overlap[0], overlap[1]
	if slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool {
		return f.Target == successor.Client && f.Overlaps(successor.Acquire.From, successor.From)
	}) {
		stale, successor = successor, stale
	}
	s.Events = append(s.Events, p.LastEvent(stale.Client, successor.From, history.OpRequest, history.OpClaim))
	s.Kind, s.Client, s.At, s.Note = verdict.LateWork, stale.Client, stale.To, "both work for "+workTime(s.Size)
	s.Detail = fmt.Sprintf("c%d still worked %s after c%d had taken over", stale.Client, workTime(stale.To-successor.From), successor.Client)
	return s
}

// tokensRise asks porcupine whether the tokens rise in the order of the holds. A change of the record from
// outside resets them, so the holds between two such changes are checked on their own. In a probe, tokens
// that do not rise across a server fault are a limitation.
func tokensRise(p *timeline.Pass) {
	fences := p.Promises.Tokens || p.IsProbe() // an adapter that passes tokens on offers them for fencing
	if !fences || p.Permits() > 1 || p.IsApplication() {
		return
	}
	for lock, holds := range p.Holds {
		l, before := p.Index.Locks[lock], len(p.Symptoms)
		holds = slices.DeleteFunc(slices.Clone(holds), func(h *index.Hold) bool { return h.Token == 0 || h.ExpiredWhenGranted() })
		for i, h := range holds {
			holds[i] = splitAtReentry(p, h)[0] // the token of a later lease is unknown
		}
		for epoch := range len(l.Tampered) + 1 {
			checkTokens(p, slices.DeleteFunc(slices.Clone(holds), func(h *index.Hold) bool { return !l.InEpoch(h.Grant, epoch) }), "")
		}
		resets := len(l.Tampered) > 0 && p.IsProbe()
		if resets && len(p.Symptoms) == before {
			checkTokens(p, holds, "tokens that survive a server fault")
		}
	}
}

// checkTokens reports holds whose tokens do not rise, as a limitation if lacks says what would prevent that.
func checkTokens(p *timeline.Pass, holds []*index.Hold, lacks string) {
	m, end := ExcusingModel(p), ExcusedEnd(p)
	m.Tokens = true
	found := conflict(p, m, holds, end)
	if found == nil || conflict(p, ExcusingModel(p), found, end) != nil {
		return // holds that are not linearizable even without their tokens are reported by MutualExclusion
	}
	first, second := found[0], found[len(found)-1]
	s := verdict.Symptom{Kind: verdict.TokenOrder, Note: "its token is not greater", Lock: second.Lock, Client: second.Client, At: second.From}
	if lacks != "" {
		s.Grade, s.Lacks = verdict.GradeLimitation, lacks
	}
	if first.To > second.From {
		s.Kind, s.Note = verdict.StaleToken, "the stale holder's token is not lower"
		p.Report(s, []int{first.Began, second.Began},
			"was granted token %d while c%d had token %d, so the holder whose lease has ended is not fenced off",
			second.Token, first.Client, first.Token)
		return
	}
	p.Report(s, []int{first.Began, second.Began},
		"was granted %s with token %d at %s (grant %d), after c%d had held it with token %d (grant %d)",
		second.Lock, second.Token, index.Text(second.From), second.Grant.ID, first.Client, first.Token, first.Grant.ID)
}

// noStaleRenewal checks that no renewal succeeds which was sent after another client had held the lock.
func noStaleRenewal(p *timeline.Pass) {
	for _, g := range p.Index.Grants {
		h := g.Holds[0]
		for _, k := range g.CallsOf(history.OpRenew, history.OpExtend) {
			rival := p.Takeover(h, h.From, k.From)
			if !k.Succeeded() || rival == nil || mayHaveRegained(p, h, k.To) {
				continue
			}
			s := verdict.Symptom{Kind: verdict.StaleRenewal, Note: "renews a lease that has ended", Lock: h.Lock, Client: h.Client, At: k.To}
			p.Report(s, []int{h.Began, rival.Began, k.Ended},
				"renewed its lease of %s at %s (grant %d), though c%d had been granted the lock at %s (grant %d)",
				h.Lock, index.Text(k.To), g.ID, rival.Client, index.Text(rival.From), rival.Grant.ID)
			break
		}
	}
}

// mayHaveRegained reports whether the record may be that of h again by a time: its client has acquired or
// reentered the lock since, or the server has gone back to an earlier state.
func mayHaveRegained(p *timeline.Pass, h *index.Hold, at time.Duration) bool {
	g := h.Grant
	retaken := g.Retaken <= at || h.Grant.LastSuccess(history.OpReenter, at) != nil
	restored := g.Lock.NextTamper(h.From) <= at && !p.IsProbe()
	return p.Exempts(retaken, index.ExemptOwnLease) || p.Exempts(restored, index.ExemptTampered)
}

// workArrivesInOrder checks that the server applies no unit of work after one that another replica has begun later.
// Its sender cannot take a request back, so only a fence at the server prevents that, and it is a limitation.
func workArrivesInOrder(p *timeline.Pass) {
	events := p.Index.Events
	for i := range events {
		e := &events[i]
		if e.Delay <= limits.WorkSlack {
			continue
		}
		arrived := e.Time() + e.Delay
		j := i + slices.IndexFunc(events[i:], func(o history.Event) bool {
			return o.Op == history.OpWork && o.Client != e.Client && o.Time()+o.Delay < arrived-limits.WorkSlack
		})
		if j > i {
			s := verdict.Symptom{Kind: verdict.StaleHolder, Note: "its request is applied after the takeover", Client: e.Client, At: arrived}
			s.Grade, s.Lacks = verdict.GradeLimitation, lacksCancellation
			p.Report(s, []int{i, j}, "sent work that the server applied %s after c%d had taken over", workTime(arrived-events[j].Time()), events[j].Client)
			return
		}
	}
}

// noOverwrite checks that no replica writes the record of a lock during the lease of another.
func noOverwrite(p *timeline.Pass) {
	last := map[string]history.Event{} // by lock
	for i, e := range p.Index.Events {
		if e.Op != history.OpClaim {
			continue
		}
		held := last[e.Lock]
		last[e.Lock] = e
		left := held.Time() + held.TTL - e.Time()
		if p.Exempts(held.Phase == history.Info && left > 0 || e.Phase == history.Info, index.ExemptUnknownOutcome) {
			continue
		}
		p.Tally.Count(index.NotExempt)
		if held.Client != e.Client && left > limits.WorkSlack {
			s := verdict.Symptom{Kind: verdict.Overwrite, Note: "overwrites a valid lease", Client: e.Client, At: e.Time(), Timing: true}
			p.Report(s, []int{p.LastEvent(held.Client, held.Time(), history.OpClaim), i},
				"overwrote the lease of c%d, which had %s left", held.Client, workTime(left))
		}
	}
}
