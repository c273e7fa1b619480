package safety

// This file has rule 1, mutual exclusion. It checks that holds do not overlap, and that a former
// holder does not act as if it still had the lock. The part about fencing tokens is in tokens.go.
//
// Some overlaps are beyond the control of a lock. For example, c0 is paused, its lease expires, and
// c1 takes the lock. Unless the lock has told c0 when its lease ends, c0 still considers itself the
// holder when it runs again. The expiry is an excuse for the hold of c0: from then on, that hold
// may overlap others. c0 is then called a stale holder.

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/intervals"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/model"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

var exclusionRules = []timeline.Rule{
	{Property: verdict.MutualExclusion, Check: MutualExclusion},
	{Property: verdict.TokenOrder, Check: tokensRise},
	{Property: verdict.MutualExclusion, Check: noOverwrite},
	{Property: verdict.MutualExclusion, Check: workArrivesInOrder},
}

// MutualExclusion checks that no lock has more holders at once than it permits. It first asks the
// linearizability checker Porcupine about the holds as they were recorded. If the holds overlap, it
// asks again, and this time allows for excuses. Each hold then ends as soon as its excuse begins,
// and the threads of a client may share the lock if the contract says so.
//
// An overlap that disappears is a limitation. It is also undecided if its excuse rests on a guess (see
// needsSession). An overlap that remains is a violation, unless the lock promises FencedOnly.
func MutualExclusion(p *timeline.Pass) {
	count := 0 // how many grants exceeded the permits, summed over the locks with a violation
	for lock := range p.Holds {
		holds := Holds(p, lock)

		// Count the cases, that is, the chances for the lock to fail. Normally a case is an acquire
		// that was in progress while the lock had no room for it, and "excess" counts the acquires that
		// were granted nevertheless. For an application, each hold is a case, because the acquires of a
		// replica are not visible.
		cases := len(holds)
		excess := 0
		if !p.HasReplicas() && !p.KindsOnly {
			cases, excess = p.Contention(ExcusingModel(p), p.Index.Locks[lock], holds)
		}
		p.Tally[index.NotExempt] += cases

		overlap := conflict(p, model.Lock{Permits: p.Permits()}, holds, RecordedEnd(p))
		if overlap == nil {
			continue
		}
		switch unexcused := conflict(p, ExcusingModel(p), holds, ExcusedEnd(p)); {
		case unexcused != nil && p.Promises.FencedOnly:
			p.Symptoms = append(p.Symptoms, admitted(p, unexcused))
			continue
		case unexcused != nil:
			p.Symptoms = append(p.Symptoms, describeOverlap(p, unexcused))
			count += max(1, excess)
			continue
		}
		// The overlap is at least a limitation, even if its excuse is in doubt.
		p.Symptoms = append(p.Symptoms, limitation(p, overlap))
		if doubtful := needsSession(p, holds); doubtful != nil {
			s := describeOverlap(p, doubtful)
			s.Undecided = true
			s.Detail += "; that has an excuse only if the lock's leases end with an older session, which the history does not show"
			p.Symptoms = append(p.Symptoms, s)
		}
	}
	for i := range p.Symptoms {
		p.Symptoms[i].Count = count
	}
	switch grants := humanize.Counted(len(p.Index.Grants), "grant"); {
	case p.HasReplicas():
	case p.Permits() == 1:
		p.Held("no overlap in %s", grants)
	default:
		p.Held("never more than %d holders in %s", p.Permits(), grants)
	}
}

// needsSession returns holds whose overlap has an excuse only if the lock has a session, or nil. It
// applies to a random run, in which the session may be a mere guess. It returns nil if the guess
// makes no difference: with FencedOnly every overlap is a limitation.
func needsSession(p *timeline.Pass, holds []*index.Hold) []*index.Hold {
	without := p.WithoutGuessedSession()
	if without == nil || p.Promises.FencedOnly {
		return nil
	}
	return conflict(p, ExcusingModel(p), holds, ExcusedEnd(without))
}

// conflict returns some of the holds that together contradict the model m, or nil if the holds are
// linearizable. end(h) must return the time at which the hold h ends. If the search for a
// linearization gives up, conflict adds an undecided symptom to p.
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

// Holds returns the holds of one lock that must exclude each other, in the order of their start. The
// second argument is the index of the lock in p.Holds. Besides recorded holds, the result has holds
// that a downgrade or a reentry implies.
func Holds(p *timeline.Pass, lock int) []*index.Hold {
	holds := make([]*index.Hold, 0, len(p.Holds[lock]))
	for _, h := range p.Holds[lock] {
		// Leave out a lease that had already ended when it was granted. Its client never relied on it.
		if !p.Exempts(h.ExpiredWhenGranted(), index.ExemptMayHaveExpired) {
			holds = splitAtReentry(holds, p, h)
		}
		if k := h.Grant.LastSuccess(history.OpDowngrade, index.Never); k != nil && h.EndOp == history.OpRelease {
			// A downgrade from a write lock to a read lock is recorded as a release and an acquire, but
			// no writer may get in between. So add a shared hold from the end of h until the downgrade
			// returned. End it sooner if the lease could have expired by then, which is ShortestLease
			// after the acquire of h began.
			implied := *h
			implied.Token = 0
			implied.Mode = history.Shared
			implied.From = h.To
			implied.To = max(h.To, min(k.To, h.Acquire.From+p.ShortestLease))
			holds = append(holds, &implied)
		} else if k := h.Grant.LastSuccess(history.OpReenter, index.Never); k != nil && endedBefore(h, k) {
			// The lease had ended, but the reentry succeeded. So the lock claims that the client
			// was the holder at some instant of the call. Add a hold for that unknown instant.
			implied := *h
			implied.Token = 0
			implied.Acquire = k.Span
			// From and To are swapped on purpose, because that is how to express an unknown instant. If a
			// hold ends before it begins, timeline.ForModel lets Porcupine place the hold anywhere in the
			// span Acquire, which here is the reentry.
			implied.From, implied.To = k.To, k.From
			implied.Began = k.Ended
			// A successful reentry tells the client that its lease is valid, so an earlier expiry is no
			// excuse for this hold.
			implied.Confirmed = k.From
			implied.Confirmation = k.Ended
			if k.Mode == history.Shared { // the caller took a read lock inside its write lock
				implied.Mode = history.Shared
			}
			holds = append(holds, &implied)
		}
	}
	slices.SortStableFunc(holds, func(a, b *index.Hold) int { return cmp.Compare(a.From, b.From) })
	return holds
}

// splitAtReentry splits h wherever a reentry may have taken a new lease after the old lease had
// expired, and appends the parts in order.
//
// A holder may ask the lock whether its lease is valid, and h.Confirmed is the time of the last
// yes. A yes normally means that the client has had the lock ever since the grant. But suppose that
// the lease of c0 expires, and c1 takes and releases the lock. c0 then reenters, which takes a new
// lease, and asks. The yes is true of the new lease only, and must not make the hold of c1 look
// like a violation. After the split, the yes applies only to the part of h after the reentry.
func splitAtReentry(parts []*index.Hold, p *timeline.Pass, h *index.Hold) []*index.Hold {
	k := lastRetake(p, h, min(h.Confirmed, h.To-1))
	if k == nil || k.To <= max(h.From, p.UnavoidableExpiry(h)) {
		return append(parts, h)
	}
	before, after := *h, *h
	before.To = k.To
	after.From = k.To

	// Recompute Confirmed for the first part, from the events before the reentry returned. An OpAsk
	// event with a positive TTL means that the holder was told that its lease was valid.
	before.Confirmed = 0
	for i := h.Began; i < k.Ended; i++ {
		if e := &p.Index.Events[i]; e.Op == history.OpAsk && e.Grant == h.Grant.ID && e.TTL > 0 {
			before.Confirmed = e.Earliest()
			before.Confirmation = i
		}
	}
	return append(splitAtReentry(parts, p, &before), &after)
}

// lastRetake returns the last reentry of h that may have taken a new lease from the server, or nil
// if there is none. It considers only the reentries that had succeeded by the given time.
func lastRetake(p *timeline.Pass, h *index.Hold, by time.Duration) *index.Call {
	for _, k := range slices.Backward(h.Grant.CallsOf(history.OpReenter)) {
		if !k.Succeeded() || k.To > by {
			continue
		}
		// A reentry that sent no request cannot have taken a lease.
		last := p.LastRequest(h.Client, k.To)
		local := last.Op == history.OpRequest && last.Time() < k.From
		// A reentry that asks for a read lock inside a write lock does not replace the write lease.
		weaker := k.Mode == history.Shared && h.Mode != history.Shared
		if !local && !weaker {
			return k
		}
	}
	return nil
}

// endedBefore reports whether the holder knew that h was over when the call k began, and never
// considered the lease valid again.
func endedBefore(h *index.Hold, k *index.Call) bool {
	return h.Known <= k.From && h == h.Grant.LastHold()
}

// RecordedEnd returns a function that gives the earliest time at which a hold may have ended,
// without any excuse. For a library, that is the recorded end.
func RecordedEnd(p *timeline.Pass) func(*index.Hold) time.Duration {
	if !p.HasReplicas() {
		return timeline.OwnEnd
	}
	// The hold of a replica ends with its last unit of work, and h.To is the time recorded for that unit.
	return func(h *index.Hold) time.Duration {
		end := p.WorkBegan(h, h.To)
		// Stalls can move that estimate far back. But a backlog of output is assumed to be read within
		// one ttl. So the last unit began no earlier than a unit that was recorded more than a ttl
		// before it.
		if n, _ := slices.BinarySearch(h.Units, h.To-p.TTL); n > 0 {
			end = max(end, h.Units[n-1]-limits.WorkSlack)
		}
		return end
	}
}

// ExcusingModel returns a model of a correct lock. Together with ExcusedEnd, it is used to find the
// overlaps that have no excuse. The model lets the threads of one client hold the lock together, if
// the lock has declared that they may.
func ExcusingModel(p *timeline.Pass) model.Lock {
	return model.Lock{Permits: p.Permits(), ThreadsShare: p.Contract.SharedByThreads}
}

// ExcusedEnd is like RecordedEnd, but a hold that has an excuse ends as soon as the excuse begins.
func ExcusedEnd(p *timeline.Pass) func(*index.Hold) time.Duration {
	recorded := RecordedEnd(p)
	return func(h *index.Hold) time.Duration { return min(recorded(h), excuse(p, h)) }
}

// excuse returns the time from which h may overlap other holds without a bug in the lock, or Never.
func excuse(p *timeline.Pass, h *index.Hold) time.Duration {
	switch {
	case p.HasReplicas():
		return min(serverFaultAtWork(p, h), workUnderWay(p, h), declaredEnd(p, h))
	case hasDeadline(p.Profile, h.Client):
		// An expiry is no excuse, because the deadline should have ended the hold first.
		return p.ServerFault(h)
	}
	// Without a deadline, the holder cannot know of an expiry, so an expiry is an excuse. But suppose
	// that the holder asks after the expiry whether its lease is valid, and is told that it is. The
	// lock has then misled the holder, so the excuse does not begin before the last such answer
	// (h.Confirmed).
	return min(p.ServerFault(h), max(p.UnavoidableExpiry(h), h.Confirmed))
}

// serverFaultAtWork returns the time from which a server fault excuses a replica's hold h, or
// Never. For example, the server loses the record of c0's lease, and rightly grants the lock to c1.
// c0 cannot know that before its next renewal.
//
// But that renewal must fail. So if the lock has a lease, the fault is an excuse only if h ends
// within one ttl of the end of the fault. A replica that renews rarely gets longer: until soon
// after its next renewal. The overlap must also follow the fault closely; see overlapFollowsFault.
//
// A wrong clock shortens a lease only by its error. So it is no excuse if the error is so small that
// the leader still renews in time.
func serverFaultAtWork(p *timeline.Pass, h *index.Hold) time.Duration {
	first := index.Never
	shift := time.Duration(0) // the sum of the errors of the server's clock so far
	for _, f := range p.Faults {
		if f.Effect == fault.StoreClock {
			shift = min(shift+time.Duration(f.Amount).Abs(), history.Forever)
			if leaderRenews(p) && shift < p.Brief {
				continue
			}
		}
		inTime := !p.ReplicasHaveLease() || p.Running(f.To, h.To, p.Pauses(h.Client)...) <= lossNotice(p)
		if f.Impact() == fault.BreaksContract && f.Overlaps(h.Acquire.From, h.To) && inTime {
			first = min(first, f.From)
		}
	}
	if first == index.Never || !overlapFollowsFault(p, h) {
		return index.Never
	}
	return first
}

// lossNotice returns how long a replica may work on after it has lost the lock unawares.
func lossNotice(p *timeline.Pass) time.Duration {
	return max(p.TTL, p.Profile.RenewEvery.D()+limits.ReplicaNotice(p.TTL))
}

// overlapFollowsFault reports whether the replica's hold h began to overlap another hold soon enough for
// a fault to be the cause. A replica that waits for the lock takes it soon after a fault has freed it.
// For example, the server loses a write, and c1 goes on waiting for a minute. So the record of c0 has
// survived, and the fault does not explain why c1 then works.
func overlapFollowsFault(p *timeline.Pass, h *index.Hold) bool {
	type key struct{}
	holds := timeline.Remember(p.Facts, key{}, func() intervals.Index[*index.Hold] { return intervals.New(p.AllHolds(), (*index.Hold).Ends) })
	return holds.Any(h.From, h.To, func(o *index.Hold) bool {
		if o.Client == h.Client {
			return false
		}
		later := o
		if h.From > o.From {
			later = h
		}
		// The wait counts from when the replica was running, and no fault was in its way.
		_, healed := p.FaultScope(later.Client, later.From)
		waited := p.Running(max(healed, later.Acquire.From), later.From)
		return waited <= limits.TakeoverWindow(p.Expiry)+limits.FirstUnit(p.Profile.Work)
	})
}

// LacksDefense is the Symptom.Lacks of a limitation that a server fault has caused.
const LacksDefense = "a defense against a server that breaks its contract"

// lacksCancellation is a value of Symptom.Lacks, which names what a subject would need to avoid a
// limitation. It is used when a fault delayed work that a replica had already begun.
const lacksCancellation = "a way to cancel work that has already begun"

// workUnderWay returns the time from which a replica's hold h is excused, or Never. For example, c0
// checks its lease, finds it valid, and is paused before it does its next unit of work. The lease
// expires, and c1 takes over. When c0 runs again, it does that unit, however good the lock is. The
// excuse begins as soon as a pause, stall or delayed message can have made work late in this way.
func workUnderWay(p *timeline.Pass, h *index.Hold) time.Duration {
	first := index.Never

	for _, pause := range p.Pauses(h.Client) {
		if pause.Overlaps(h.Acquire.From, h.To) && stopsInTime(p, h, pause.To) {
			first = min(first, lapseInPause(p, h, pause))
		}
	}

	// A long stall of the host acts like a pause, with one more condition. The replica's work must
	// have a gap during the stall, because the history does not say which processes a stall has
	// stopped.
	for _, stall := range p.StallsAtWork(h) {
		if silent := silentFrom(p, h, stall); silent != index.Never && stopsInTime(p, h, stall.To) {
			first = min(first, max(silent, p.ReplicaLapse(h.Client, stall, h.From)))
		}
	}

	// A delayed message can make one unit of work late. For example, the reply that grants c0 the
	// lock arrives after the lease has expired, and c0 starts to work. But c0 keeps running, and can
	// check its lease before the next unit. So the delay excuses only a hold that consists of a
	// single unit, and only if the delay came before that unit.
	for f := range p.FaultsByTime.During(h.Acquire.From, h.From) {
		delays := f.Impact() == fault.Delays && f.Target == h.Client
		if delays && len(h.Units) == 1 {
			first = min(first, f.From)
		}
	}
	return first
}

// lapseInPause returns the earliest time at which a pause may have let the lease of a replica's hold
// h run out. A pause only makes time pass, so it does not explain why c1 takes over while the lease of
// the paused c0 is still valid. A lease of unknown length may run out at once.
func lapseInPause(p *timeline.Pass, h *index.Hold, pause index.Span) time.Duration {
	if !p.Contract.Lease.Expires() {
		return pause.From
	}
	lapse := p.ReplicaLapse(h.Client, pause, h.From)
	if p.LastPossibleRenewal(h.Client, pause.From).TTL > 0 {
		return lapse // ReplicaLapse has counted the lease that the request states
	}
	return max(lapse, leaseLastsUntil(p, h.Client, pause.From))
}

// leaderRenews reports whether the subject is a service whose leader was seen to keep renewing a lease
// of known length.
func leaderRenews(p *timeline.Pass) bool {
	return p.Contract.Lease == history.Renewed && p.Profile.RenewEvery > 0
}

// leaseLastsUntil returns the time until which the lease of a leader lasts at least, if the leader
// was undisturbed until the given time and then stopped renewing. It returns 0 if that is unknown.
func leaseLastsUntil(p *timeline.Pass, client int, stopped time.Duration) time.Duration {
	q := p.LastPossibleRenewal(client, stopped)
	if q.Op != history.OpRequest || !leaderRenews(p) {
		return 0
	}
	return q.Time() + limits.LeastLeaseLeft(p.TTL)
}

// stopsInTime reports whether a replica that was kept from running until the time "resumed" stopped
// working soon afterwards. A running replica should notice that it has lost the lock, so its hold h
// must end within both of these limits:
//   - one ttl from when it resumed;
//   - ReplicaNotice from its first request after that, because the reply to that request can tell the
//     replica that it has lost the lock.
func stopsInTime(p *timeline.Pass, h *index.Hold, resumed time.Duration) bool {
	asked := p.NextRequest(h.Client, resumed)
	return p.Running(resumed, h.To) <= p.TTL && p.Running(asked, h.To) <= limits.ReplicaNotice(p.TTL)
}

// silentFrom returns the start of the first gap in the work of h that overlaps the stall, and that
// is long enough to cost a lease. It returns Never if there is no such gap, in which case the stall
// is no excuse.
//
// A gap counts only if h ends within one ttl after it. A replica that works again is running, even
// if the history records further stalls, and one ttl is enough for it to notice a loss.
func silentFrom(p *timeline.Pass, h *index.Hold, stall index.Span) time.Duration {
	previous := h.Acquire.From
	for _, at := range h.Units {
		if at-previous >= limits.LongStall(p.TTL) && h.To-at <= p.TTL && stall.Overlaps(previous, at) {
			return previous
		}
		previous = at
	}
	return index.Never
}

// limitation returns the symptom for overlapping holds that have an excuse, and counts them as an
// exempt case. The symptom says what the lock lacks to prevent the overlap.
func limitation(p *timeline.Pass, overlap []*index.Hold) verdict.Symptom {
	s := describeOverlap(p, overlap)
	s.Grade = verdict.GradeLimitation
	s.Lacks = "a deadline"
	why := index.ExemptMayHaveExpired
	hitByServer := func(h *index.Hold) bool {
		if p.HasReplicas() {
			return serverFaultAtWork(p, h) <= s.At
		}
		return p.ServerFault(h) <= s.At
	}
	// The stale holder is the client whose excuse begins first.
	stale := slices.MinFunc(overlap, func(a, b *index.Hold) int { return cmp.Compare(excuse(p, a), excuse(p, b)) })
	switch {
	case slices.ContainsFunc(overlap, hitByServer):
		s.Lacks = LacksDefense
		why = index.ExemptTampered
	case p.Contract.SharedByThreads && conflict(p, ExcusingModel(p), overlap, timeline.OwnEnd) == nil:
		// Letting threads share the lock is enough to explain the overlap.
		s.Kind = verdict.SharedByThreads
		s.Note = "granted to a second thread"
		s.Lacks = "exclusion between threads"
		why = index.ExemptOwnLease
	case p.HasReplicas():
		s.Kind = verdict.StaleHolder
		s.Lacks = lacksCancellation
	default:
		s.Kind = verdict.StaleHolder
		s.Note = fmt.Sprintf("c%d is a stale holder", stale.Client)
	}
	p.Tally.Count(why)
	return s
}

// admitted is like limitation, for an overlap whose only excuse is that the lock promises FencedOnly.
func admitted(p *timeline.Pass, overlap []*index.Hold) verdict.Symptom {
	s := describeOverlap(p, overlap)
	s.Kind, s.Grade = verdict.StaleHolder, verdict.GradeLimitation
	s.Lacks = "exclusion without fencing"
	p.Tally.Count(index.ExemptFencedOnly)
	return s
}

// describeOverlap returns the symptom for holds that overlap, graded as a violation.
func describeOverlap(p *timeline.Pass, overlap []*index.Hold) verdict.Symptom {
	s := p.Overlap(overlap)
	// A holder may have asked, after the overlap began, whether its lease was valid, and been told
	// that it was. Add that answer to the symptom's events. It shows that the lock misled
	// the holder, and so explains why an expiry does not excuse the hold.
	for _, h := range overlap {
		if h.Confirmed >= s.At && h.From < s.At {
			s.Events = index.SortedUnique(append(s.Events, h.Confirmation))
		}
	}
	if !p.HasReplicas() {
		return s
	}

	// Decide which replica is the stale holder, and which is its successor. Normally the replica that
	// began to work first is the stale holder. But suppose that c0 gets the lock and is paused before
	// its first unit of work. c1 takes over and works, and only then does c0 work. So swap the two if
	// a fault hit the second replica before its hold began. Also swap them if the second replica had
	// worked before the first took over, and now works again but stops before the first does.
	stale, successor := overlap[0], overlap[1]
	cameBack := successor.To < stale.To && successor.Acquire.From < stale.From &&
		p.FirstKnownLease(successor.Client, successor.Acquire.From) != index.Never
	if cameBack || slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool {
		return f.Target == successor.Client && f.Overlaps(successor.Acquire.From, successor.From)
	}) {
		stale, successor = successor, stale
	}
	s.Events = index.SortedUnique(append(s.Events, p.LastEvent(stale.Client, successor.From, history.OpRequest, history.OpClaim)))
	s.Kind = verdict.LateWork
	s.Client = stale.Client
	s.At = stale.To
	if last := p.LastEvent(stale.Client, successor.From, history.OpWork, history.OpStart); last < 0 || p.Index.Events[last].Op == history.OpStart {
		// The stale replica never led, so the other has taken over nothing.
		s.Note = fmt.Sprintf("works beside c%d, which began first", successor.Client)
		s.Detail = fmt.Sprintf("c%d began to work %s after c%d, and did not wait for it to stop",
			stale.Client, workTime(stale.From-successor.From), successor.Client)
		return s
	}
	s.Note = fmt.Sprintf("still works after c%d has taken over", successor.Client)
	s.Detail = fmt.Sprintf("c%d still worked %s after c%d had taken over",
		stale.Client, workTime(stale.To-successor.From), successor.Client)
	return s
}

// workArrivesInOrder checks applications whose units of work are requests to a server. It looks for
// a request that was overtaken: c0 sends a request, c1 takes over and sends another, and the server
// applies the request of c0 last. That is only a limitation, because c0 cannot take its request
// back. Only a server that checks fencing tokens could reject the late request.
func workArrivesInOrder(p *timeline.Pass) {
	events := p.Index.Events
	for i := range events {
		e := &events[i]
		// e.Delay is how long a unit of work took to be applied by the server. It is 0 for other
		// events.
		if e.Delay <= limits.WorkSlack { // e is not a unit of work, or was applied promptly
			continue
		}
		// Look for a later unit of another replica that overtook e. If there is none, j is i-1.
		arrived := e.Time() + e.Delay
		meanwhile := events[i:sort.Search(len(events), func(j int) bool { return events[j].Time() > arrived })]
		j := i + slices.IndexFunc(meanwhile, func(o history.Event) bool {
			return o.Op == history.OpWork && o.Client != e.Client && o.Time()+o.Delay < arrived-limits.WorkSlack
		})
		if j > i {
			s := verdict.Symptom{
				Kind: verdict.StaleHolder, Note: "its request is applied after the takeover",
				Client: e.Client, At: arrived,
			}
			s.Grade = verdict.GradeLimitation
			s.Lacks = lacksCancellation
			p.Report(s, []int{i, j}, "sent work that the server applied %s after c%d had taken over",
				workTime(arrived-events[j].Time()), events[j].Client)
			return
		}
	}
}

// noOverwrite checks that no replica writes the record of a lock while the lease of another replica
// is still valid. The history has an OpClaim event for each write of the record whose meaning is
// known. The event's TTL is the length of the lease that the write took, or 0 for a release.
func noOverwrite(p *timeline.Pass) {
	last := map[string]history.Event{} // the latest write of each lock
	for i, e := range p.Index.Events {
		if e.Op != history.OpClaim {
			continue
		}
		held := last[e.Lock]
		last[e.Lock] = e
		left := held.Time() + held.TTL - e.Time()
		// A write whose outcome is unknown (Info) proves nothing, because it may not have been applied.
		if p.Exempts(held.Phase == history.Info && left > 0 || e.Phase == history.Info, index.ExemptUnknownOutcome) {
			continue
		}
		// A server fault may have ended a lease unknown to its holder, or brought an older record back.
		// The writer may then rightly take the record for its own.
		tampered := p.FaultsByTime.Any(held.Time()-held.TTL, e.Time(), func(f timeline.Fault) bool {
			return f.Impact() == fault.BreaksContract
		})
		if p.Exempts(tampered && left > 0, index.ExemptTampered) {
			continue
		}
		p.Tally.Count(index.NotExempt)
		if held.Client == e.Client || left <= limits.WorkSlack {
			continue
		}
		s := verdict.Symptom{Kind: verdict.Overwrite, Note: "overwrites a valid lease", Client: e.Client, At: e.Time(), Timing: true}
		format := "overwrote the lease of c%d, which had %s left"
		if e.TTL > 0 && hasStopped(p, held, e.Time()) {
			s.Kind = verdict.EarlyTakeover
			s.Grade = verdict.GradeWarning
			s.Note = "takes over early"
			format = "took over from c%d, which had stopped working, but whose lease had %s left"
		}
		p.Report(s, []int{p.LastEvent(held.Client, held.Time(), history.OpClaim), i}, format, held.Client, workTime(left))
	}
}

// hasStopped reports whether the replica that took the given lease had no more use for it at the given time.
// That is so if it had exited or was hit by a fault, and did not work in the rest of the lease. A replica
// that merely has nothing to do still relies on its lease, and a wrong clock stops no replica.
func hasStopped(p *timeline.Pass, lease history.Event, at time.Duration) bool {
	exited := p.LastEvent(lease.Client, at, history.OpExit) > p.LastEvent(lease.Client, lease.Time(), history.OpStart)
	hit := p.FaultsByTime.Any(lease.Time(), at, func(f timeline.Fault) bool {
		return f.Hits(lease.Client) && f.Impact() != fault.Skews
	})
	work := p.LastEvent(lease.Client, lease.Time()+lease.TTL, history.OpWork)
	return (exited || hit) && (work < 0 || p.Index.Events[work].Time() < at)
}

// hasDeadline reports whether the leases of a client are known to have a deadline.
func hasDeadline(m *history.Profile, client int) bool {
	// A probe may mix two subjects. The clients with an odd index then use the second subject, which
	// OtherLacksDeadline describes.
	return m.Deadline && (client%2 == 0 || !m.OtherLacksDeadline)
}
