// Package timeline presents a history in the terms of docs/reference/checker.md: holds, calls,
// faults and stalls. It answers the questions that several rules share, such as from when a lease
// may have expired without any bug in the lock. The rules themselves are in the packages safety,
// liveness, tasks, promises and oraclerules.
//
// A [Timeline] has the facts of one history. A [Pass] adds the assumptions under which a [Rule] is
// applied to those facts, and collects the symptoms that the rule reports. Begin with these three
// types. Then fault.go describes the faults, expiry.go derives when they may have ended a lease,
// stall.go says what a stall can explain, unanswered.go what a missing reply can, hindrance.go what else
// may slow a random run down, overlap.go passes the holds to the linearizability checker Porcupine,
// and cite.go selects the events that a report shows.
//
// A probe is a short script of calls with up to two faults, and a random run is a long run with
// random calls and faults. The subject of a probe may be an application: an unmodified executable,
// whose running copies are called replicas. A replica counts as holding the lock while it works. A
// pause is a fault that stops one client, whereas a stall is an unplanned time in which the host or
// the server did not run. A fault has healed when it has ended.
//
// An excuse is a fault or stall because of which even a correct lock may fail. For example, a long
// pause of the holder excuses the loss of its lease. The code stores an excuse as the time from
// which it applies.
//
// Not every stall is recorded. To see whether an unrecorded stall could explain a symptom, the
// checker makes one up and applies the rule again. Such a stall is called supposed.
//
// The time limits are fields of [limits.Timing], which a Timeline embeds. For example, the field
// Expiry is how long a takeover may need. The field Brief is the length below which a fault should
// not cost a holder its lease.
//
// Some libraries tie all leases of a client to one session, which the client keeps alive at the
// server with heartbeats. The leases then end when the session does. Profile.Session marks such a
// library.
package timeline

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/intervals"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/model"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A Timeline is a valid history with its parameters and time limits. Its lists of holds, calls and
// faults are ordered by start time.
type Timeline struct {
	history.Params
	// Timing has the time limits that follow from the ttl and from the measurements of the lock.
	limits.Timing
	// Oracle has the guarantees of the reference lock. The field hides Params.Oracle, their encoded form.
	Oracle oracle.Guarantees
	// Index has the events, arranged as calls, grants and holds.
	Index *index.Index
	// Holds has the holds of each lock, in the order of Index.Locks. For an application it has a
	// single list, with the intervals in which the replicas worked.
	Holds [][]*index.Hold
	// Calls has the calls that a script can make. It leaves out inspects and background renewals.
	Calls []*index.Call
	// Faults has the faults of the run, except for latency that is too low to make a request of a
	// library time out. If the subject is a library, the crash of a client (OpCrash) is in this list. The
	// crash of a replica is not, because the history records it as an exit (OpExit).
	Faults []Fault
	// FaultsByTime has Faults, for a search by the time in which they were active.
	FaultsByTime intervals.Index[Fault]
	// Facts has what has been derived from the history alone.
	Facts Memo

	// Complete means that the history has a ttl, from which the time limits follow, and an event for
	// every fault. The sign of the latter is a profile, which shows that Lockproof recorded the history.
	// A user's own recording may have had faults that nobody noticed. So unless the history is complete,
	// a rule must not blame the lock for anything that a bad network can cause.
	Complete bool

	// sessionGuessed means that Profile.Session is set only because nothing rules a session out.
	sessionGuessed bool
	// answers has what Porcupine has said so far.
	answers model.Answers
	// faultsOf has Faults by their target. faultsOfOthers has them all, as they concern a client that they do not hit.
	faultsOf       map[int]faultList
	faultsOfOthers faultList
	// pauses has the results of Pauses.
	pauses map[int][]index.Span
	// hindrances are the intervals for which Hindered is true.
	hindrances intervals.Index[history.Interval]
	// obstacles are the hindrances that were planned: outages, denials and slow links.
	obstacles []history.Interval
	// slowReplies are the outages in which a real server was slow to answer, which nobody planned.
	slowReplies []index.Span
	// requests has, for each client, the events that record its requests to the server. It is empty
	// for a random run, which does not record them.
	requests map[int][]*history.Event
	// hits has, for each client, the spans of the requests and renewals that may have been hit by a
	// fault which picks requests by chance. See faultsAsFelt.
	hits map[int][]index.Span
	// slowCalls has, for each client, the spans of the calls that lost packets may have held up.
	slowCalls map[int][]index.Span
	// renews reports, for each client, whether the history shows how long its background renewals took.
	renews map[int]bool
	// serverStalls are the times in which the server owed a reply for too long, although no fault was active.
	serverStalls []index.Span
}

// New returns the timeline of an indexed history. The timeline's End is always set, and its Profile
// is never nil. A random run gets a profile that is derived from its header and its events.
func New(x *index.Index, p history.Params) *Timeline {
	t := &Timeline{Params: p, Oracle: x.Oracle, Index: x, Complete: p.Profile != nil && p.TTL > 0 && !p.UnrecordedFaults}
	t.End, t.Facts, t.answers = x.End, Memo{}, model.Answers{}
	t.RequestTimeout = cmp.Or(p.RequestTimeout, limits.DefaultRequestTimeout(p.TTL))
	if !t.IsProbe() {
		t.Profile = observedProfile(&p, x.Events)
		t.sessionGuessed = t.Profile.Session && (p.Profile == nil || !p.Profile.Session)
	}
	t.Timing = limits.NewTiming(*t.Profile, p.TTL)
	for _, l := range x.Locks {
		t.Holds = append(t.Holds, l.Holds)
	}
	t.readEvents()
	t.addUnrecordedPauses()
	t.arrangeFaults()
	t.readHits()
	t.readSlowCalls()
	t.readUnanswered()
	t.readHindrances()
	if t.HasReplicas() {
		// Some rules visit every replica, and the header need not say how many there are.
		for i := range x.Events {
			t.Clients = max(t.Clients, x.Events[i].Client+1)
		}
		t.readWork()
	}
	return t
}

// observedProfile returns the profile of the lock in a random run. Nothing is measured before such
// a run, so the profile has no durations. It says only what kind of lock the header and the events
// show, such as whether the lock has a deadline.
func observedProfile(p *history.Params, h history.Events) *history.Profile {
	// An expiry shows that the lock has a deadline, and so does an answer that says how long a lease
	// has left. The answer 1ns does not, because it stands for "valid for an unknown time".
	showsDeadline := func(e history.Event) bool { return e.Op == history.OpExpire || e.Op == history.OpAsk && e.TTL > 1 }
	m := history.Profile{Deadline: slices.ContainsFunc(h, showsDeadline)}
	// Without a deadline, an expiry may excuse an overlap, however long the holder goes on. But a
	// lock that has a loss signal must send it in time. So set LossSignal if the events show such a
	// signal, which turns that check on.
	m.LossSignal = !m.Deadline && p.TTL > 0 && limits.SignalsLoss(h)
	if given := p.Profile; given != nil {
		m = history.Profile{
			Deadline:           given.Deadline,
			OtherLacksDeadline: given.OtherLacksDeadline,
			LossSignal:         given.LossSignal,
			Session:            given.Session,
		}
	}
	renews := slices.ContainsFunc(h, func(e history.Event) bool { return e.Background })
	m.Renewed = renews || p.Contract.Lease == history.Renewed || p.Contract.Lease == history.Connection
	// If the history shows no background renewals, the lock may be keeping a session alive instead.
	// Guess that it does, because a session gives the lock more excuses.
	m.Session = m.Session || !renews
	return &m
}

// WithoutGuessedSession returns a copy of p which assumes that the lock has no session. It returns
// nil unless the session is only a guess; see observedProfile. Do not report a symptom to the copy,
// because p would not get it.
func (p *Pass) WithoutGuessedSession() *Pass {
	if !p.sessionGuessed {
		return nil
	}
	profile := *p.Profile
	profile.Session = false
	t := *p.Timeline
	t.Profile = &profile
	t.sessionGuessed = false
	other := *p
	other.Timeline, other.Memo = &t, Memo{}
	return &other
}

// readEvents collects the calls, the requests and the faults.
func (t *Timeline) readEvents() {
	t.Calls = slices.DeleteFunc(slices.Clone(t.Index.Calls), func(k *index.Call) bool { return k.Name() == "" })
	t.requests = map[int][]*history.Event{}
	active := map[fault.Fault][]int{}
	for i := range t.Index.Events {
		e := &t.Index.Events[i]
		// An OpClaim records that a replica wrote the lock's record. It has nothing to do with the
		// claim of a task. If the write succeeded and has no TTL, it released the lock. The rules need
		// to know that, but the OpRequest event of the same write does not show it. So for a release,
		// add the OpClaim to the requests as well.
		releases := e.Op == history.OpClaim && e.Phase == history.OK && e.TTL == 0
		if e.Op == history.OpRequest || releases {
			t.requests[e.Client] = append(t.requests[e.Client], e)
		}
		t.readFault(i, e, active)
	}
}

// readWork replaces t.Holds by one hold for each interval in which a replica worked. An application
// records no acquires or releases, so its work is the only sign that it considers itself the
// holder.
func (t *Timeline) readWork() {
	t.Holds = make([][]*index.Hold, 1)
	for _, w := range limits.WorkIntervals(&t.Params, t.Index.Events) {
		t.Holds[0] = append(t.Holds[0], &index.Hold{
			From: w.From, To: w.To,
			Acquire: index.Span{From: w.After, To: w.From},
			Client:  w.Client,
			Grant:   new(index.Grant),
			Known:   w.To,
			Units:   w.Units,
			Began:   t.LastEvent(w.Client, w.From, history.OpWork),
			Ended:   t.LastEvent(w.Client, w.To, history.OpWork),
		})
	}
}

// HoldsOf returns the holds of the named lock, or nil if the history has no such lock. It does not
// return the holds of replicas.
func (t *Timeline) HoldsOf(lock string) []*index.Hold {
	if l := t.Index.ByName[lock]; l != nil {
		return l.Holds
	}
	return nil
}

// AllHolds returns the holds of all locks.
func (t *Timeline) AllHolds() []*index.Hold { return slices.Concat(t.Holds...) }

// IsProbe reports whether the history is that of a probe.
func (t *Timeline) IsProbe() bool { return t.Kind.IsProbe() }

// TTLOf returns the length of the client's own leases, which may be shorter than the ttl of the run.
func (t *Timeline) TTLOf(client int) time.Duration {
	if client < len(t.TTLs) {
		return t.TTLs[client]
	}
	return t.TTL
}

// timingOf returns the time limits that follow from the client's own ttl, which may be shorter than
// the ttl of the run.
func (t *Timeline) timingOf(client int) limits.Timing {
	if client < len(t.TTLs) {
		return limits.NewTiming(*t.Profile, t.TTLs[client])
	}
	return t.Timing
}

// Permits returns how many exclusive holders a lock may have at once: 1, or more for a semaphore.
func (t *Timeline) Permits() int { return max(1, t.Promises.Holders) }

// LastRequest returns the client's last request up to and including the given time, or an empty
// event if there is no such request. The event is an OpRequest, or an OpClaim if a replica released
// the lock with that request.
func (t *Timeline) LastRequest(client int, at time.Duration) *history.Event {
	if i := t.requestsUntil(client, at); i > 0 {
		return t.requests[client][i-1]
	}
	return new(history.Event)
}

// LastPossibleRenewal is like LastRequest, but passes over the requests that are known to have renewed
// nothing. If all of them are such requests, it returns the first.
func (t *Timeline) LastPossibleRenewal(client int, at time.Duration) *history.Event {
	for i, q := range slices.Backward(t.requests[client][:t.requestsUntil(client, at)]) {
		if !q.NoRenewal || i == 0 {
			return q
		}
	}
	return new(history.Event)
}

// NextRequest returns the time of the client's first request after the given time, or Never.
func (t *Timeline) NextRequest(client int, at time.Duration) time.Duration {
	if i := t.requestsUntil(client, at); i < len(t.requests[client]) {
		return t.requests[client][i].Time()
	}
	return index.Never
}

// RequestsOf returns the times of the requests that the client sent during the call k. If some of them name
// the lock of k, it leaves out the others, such as the heartbeats of a session.
func (t *Timeline) RequestsOf(k *index.Call) []time.Duration {
	var all, named []time.Duration
	for _, q := range t.requests[k.Client][t.requestsUntil(k.Client, k.From-1):t.requestsUntil(k.Client, k.Finished)] {
		all = append(all, q.Time())
		if q.Lock == k.Lock {
			named = append(named, q.Time())
		}
	}
	if len(named) > 0 {
		return named
	}
	return all
}

// requestsUntil returns how many requests the client had sent up to and including the given time.
func (t *Timeline) requestsUntil(client int, at time.Duration) int {
	return sort.Search(len(t.requests[client]), func(i int) bool { return t.requests[client][i].Time() > at })
}

// A Pass is one application of a rule to a timeline, with its assumptions and its results. The
// checker may apply a rule to the same history several times:
//
//   - The first pass ignores all stalls.
//   - If that finds a symptom, another pass allows for the recorded stalls, to see whether they
//     explain the symptom.
//   - If they do not, further passes may add supposed stalls; see Rule.StallProne.
//   - Other passes assume other contracts. For example, a subject declares no kind of lease, and
//     breaks a rule. If it would pass with a fixed lease, the report suggests declaring one.
type Pass struct {
	*Timeline
	// Context can cancel Porcupine's search for a legal order of the holds.
	Context context.Context
	// Contract is the contract that this pass assumes. The field hides Timeline.Contract, the
	// contract that the subject has declared.
	Contract history.Contract
	// Stalls are the times in which this pass assumes that no client ran. They are disjoint and in
	// order. The field hides Timeline.Stalls, the recorded stalls.
	Stalls []index.Span
	// ServerStalls are the times in which this pass assumes that the server did not answer.
	ServerStalls []index.Span
	// SlowReplies are the times in which this pass assumes that the server of a random run was slow.
	// Unlike a stall of the server, they only extend the time limits of waits.
	SlowReplies []index.Span

	// KindsOnly means that the caller wants to know only which kinds of symptoms there are. A rule may then
	// save the time for counting its cases.
	KindsOnly bool

	// Tally counts the cases that the rule has checked or exempted. A case is one chance for the
	// rule to fail.
	Tally index.Tally
	// Symptoms has what the rule has reported.
	Symptoms []verdict.Symptom
	// Result is what the rule says of its property if there is no symptom; see Held and Skip. If the rule
	// leaves it zero, the property has held in the cases of the Tally.
	Result verdict.Property

	// Memo has what has been derived under the assumptions of this pass.
	Memo Memo

	// These are the two parts of Stalls: the stalls that were recorded, and those that this pass only
	// supposes.
	recorded, supposed []index.Span
	// interruptions caches the results of interruptionsOf, by client.
	interruptions map[int]intervals.Index[interruption]
}

// Strictly returns a new pass that assumes the declared contract, and that nothing stalled.
func (t *Timeline) Strictly(ctx context.Context) *Pass {
	return &Pass{Timeline: t, Context: ctx, Contract: t.Contract, Memo: Memo{}, interruptions: map[int]intervals.Index[interruption]{}}
}

// HasStalls reports whether the history records a stall. If not, Tolerantly allows for no more than Strictly.
func (t *Timeline) HasStalls() bool { return len(t.Stalls)+len(t.serverStalls)+len(t.slowReplies) > 0 }

// RecordedStalls returns the recorded stalls of the host, disjoint and in order.
func (t *Timeline) RecordedStalls() (all []index.Span) {
	for _, s := range t.Stalls {
		all = append(all, index.Span(s))
	}
	return Union(all)
}

// Tolerantly is like Strictly, but the pass allows for the recorded stalls of the host and the
// server. The given spans are supposed stalls of the host, for which the pass allows too.
func (t *Timeline) Tolerantly(ctx context.Context, supposed ...index.Span) *Pass {
	p := t.Strictly(ctx).withStalls(t.RecordedStalls(), supposed)
	p.ServerStalls = t.serverStalls
	p.SlowReplies = t.slowReplies
	return p
}

// Union merges the spans that overlap or touch, and returns the resulting spans in order.
func Union(spans []index.Span) (union []index.Span) {
	for _, s := range slices.SortedFunc(slices.Values(spans), func(a, b index.Span) int { return cmp.Compare(a.From, b.From) }) {
		if last := len(union) - 1; last >= 0 && s.From <= union[last].To {
			union[last].To = max(union[last].To, s.To)
		} else {
			union = append(union, s)
		}
	}
	return union
}

// Running returns for how long a client could run during [from, to]. That is the length of the
// interval, minus the stalls of the host and the given gaps, such as the client's pauses. The
// result is negative if to < from.
func (p *Pass) Running(from, to time.Duration, gaps ...index.Span) time.Duration {
	left := to - from
	all := p.stallsDuring(from, to)
	if len(gaps) > 0 {
		all = slices.Clone(all)
		for _, s := range gaps {
			if s.Overlaps(from, to) {
				all = append(all, s)
			}
		}
		all = Union(all) // so that no time is subtracted twice
	}
	for _, s := range all {
		left -= max(0, min(s.To, to)-max(s.From, from))
	}
	return left
}

// stallsDuring returns the elements of p.Stalls that overlap [from, to].
func (p *Pass) stallsDuring(from, to time.Duration) []index.Span {
	later := p.Stalls[sort.Search(len(p.Stalls), func(i int) bool { return p.Stalls[i].To >= from }):]
	return later[:sort.Search(len(later), func(i int) bool { return later[i].From > to })]
}

// Stalled reports whether stalls may have affected the interval [from, to]. That is so if the
// host's stalls in the interval add up to more than limit, or if the server stalled in it at all.
func (p *Pass) Stalled(from, to, limit time.Duration) bool {
	atServer := slices.ContainsFunc(p.ServerStalls, func(s index.Span) bool { return s.Overlaps(from, to) })
	return atServer || to-from-p.Running(from, to) > limit
}

// Exceeds reports whether the running time in [from, to] (see Running) is longer than bound. It
// also counts the comparison as one checked case in p.Tally.
func (p *Pass) Exceeds(from, to, bound time.Duration, gaps ...index.Span) bool {
	p.Tally.Count(index.NotExempt)
	return p.Running(from, to, gaps...) > bound
}

// Exempts returns its first argument. If that is true, Exempts also counts one exempt case in
// p.Tally, under the reason given by the second argument. A rule can thus test for an exemption and
// count it in one condition.
func (p *Pass) Exempts(exempt bool, why index.Exemption) bool {
	if exempt {
		p.Tally.Count(why)
	}
	return exempt
}

// Report adds s to p.Symptoms. The events parameter has the positions of the events that show the
// symptom, in any order. Positions of -1 are dropped. s.Detail becomes the name of s.Client followed
// by the formatted text, as in "c1 still sends requests".
func (p *Pass) Report(s verdict.Symptom, events []int, format string, args ...any) {
	s.Events = index.SortedUnique(events)
	s.Detail = fmt.Sprintf("c%d %s", s.Client, fmt.Sprintf(format, args...))
	p.Symptoms = append(p.Symptoms, s)
}

// Violate is like Report, for the rule of a promise, which leaves the kind of the symptom to [Rule.Apply].
// The size is how long the violation lasted or by how much a limit was missed, or else 0. The symptom's
// client is that of its last event up to the failure, because later events are only context.
func (p *Pass) Violate(lock string, at, size time.Duration, events []int, format string, args ...any) {
	s := verdict.Symptom{Lock: lock, At: at, Size: size, Events: index.SortedUnique(events), Detail: fmt.Sprintf(format, args...)}
	for n, i := range s.Events {
		if e := &p.Index.Events[i]; n == 0 || e.Time() <= at {
			s.Client = e.Client
		}
	}
	p.Symptoms = append(p.Symptoms, s)
}

// Held says what the rule has found to hold, in case it reports no symptom.
func (p *Pass) Held(format string, args ...any) {
	p.Result = verdict.Property{Verdict: verdict.OK, Detail: fmt.Sprintf(format, args...)}
}

// Skip says why the rule has checked nothing.
func (p *Pass) Skip(why string) {
	p.Result = verdict.Property{Verdict: verdict.NotApplicable, Detail: why}
}

// Misses judges and tallies one case in which a client had to do something within the time
// limit d. The client's time began at "from". At "to", the client had done it, or something else,
// such as a crash, ended the case. Misses returns the deadline, and whether the deadline was
// missed.
//
// A case that ended within d is tallied under the value of the last parameter. Pass index.NotExempt
// if the client did what it had to, and index.ExemptCutShort if something else ended the case.
func (p *Pass) Misses(client int, from, to, d time.Duration, early index.Exemption) (due time.Duration, missed bool) {
	if to-from <= d {
		p.Tally.Count(early)
		return from + d, false
	}
	// Extend the deadline by the client's pauses, the host's stalls, and the time by which a timer
	// may fire late. A case that meets only this extended deadline is exempt.
	due = p.Index.Deadline(client, from, d)
	if to <= due {
		p.Tally.Count(index.ExemptStalled)
		return due, false
	}
	p.Tally.Count(index.NotExempt)
	return due, true
}
