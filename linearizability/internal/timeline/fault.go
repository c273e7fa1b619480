package timeline

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/intervals"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// A Fault is a fault that was injected into one client or into the server, with the time in
// which it was active.
type Fault struct {
	// Span is the time in which the fault was active. A crash lasts until the client's new process
	// has started, and added latency until the last delayed message has arrived. To is Never if the
	// fault outlasted the history.
	index.Span
	fault.Fault
	// Began and Ended are the positions of the events at which the fault began and ended. Ended is -1
	// if the fault outlasted the history. Both are -1 if only the history's header records the fault.
	Began, Ended int
}

// OfServer reports whether f is a fault of the server, which hits every client.
func (f Fault) OfServer() bool { return f.Target == fault.Store }

// Hits reports whether f is a fault of the given client or of the server.
func (f Fault) Hits(client int) bool { return f.Target == client || f.OfServer() }

// OfNetwork reports whether f loses or delays messages.
func (f Fault) OfNetwork() bool {
	return f.Impact() == fault.Cuts || f.Impact() == fault.Delays
}

// IsBrief reports whether f is a network fault that was short enough to leave a holder time to
// renew its lease afterwards.
func (t *Timeline) IsBrief(f Fault) bool { return f.OfNetwork() && f.To-f.From < t.Brief }

// readFault updates t.Faults and t.serverStalls if e begins or ends a fault or a stall of the
// server. event is the position of e in the history. active has the positions in t.Faults of the
// faults that have not ended.
func (t *Timeline) readFault(event int, e *history.Event, active map[fault.Fault][]int) {
	open := index.Span{From: e.Time(), To: index.Never}
	injected := e.Fault // nil unless e is about a fault
	begins := e.Phase == history.Invoke
	switch {
	case e.Op == history.OpStall && begins:
		t.serverStalls = append(t.serverStalls, open)
	case e.Op == history.OpStall && len(t.serverStalls) > 0:
		t.serverStalls[len(t.serverStalls)-1].To = e.Time()
	case e.Op == history.OpCrash, e.Op == history.OpStart, e.Op == history.OpAcquire && begins && !t.IsProbe():
		// These events have no Fault field set, so make up a fault for them. A crash begins with the
		// client's OpCrash, and ends with its next OpStart. A user's own recording may have no OpStart,
		// so outside probes the client's next acquire also shows that it has restarted.
		injected = &fault.Fault{Effect: fault.Crash, Target: e.Client}
		begins = e.Op == history.OpCrash
	case injected != nil && injected.Effect == fault.Crash:
		// e records only that a crash was injected. The crash itself has an OpCrash event, which the
		// previous case handles. Ignore e, so that the crash is not listed twice.
		return
	}
	switch {
	case injected == nil:
	case addsLatency(*injected) && !t.HasReplicas() && 2*latencyOf(*injected) < limits.RequestHeadroom(t.RequestTimeout):
		// Leave out latency that is too low to make a request time out, even if it delays both the
		// request and the reply. Such a fault excuses nothing, however long it lasts. The timeouts of an
		// application are unknown, so for it no latency is too low.
	case begins:
		active[*injected] = append(active[*injected], len(t.Faults))
		t.Faults = append(t.Faults, Fault{open, *injected, event, -1})
	default: // e ends a fault
		for _, i := range active[*injected] {
			f := t.Faults[i]
			active[*injected] = active[*injected][1:]
			// A message that was sent just before the end of the fault is still delayed.
			t.Faults[i].To = e.Time() + latencyOf(f.Fault)
			t.Faults[i].Ended = event
			// Two equal faults may overlap, and each has an end of its own. But one start ends all crashes.
			if f.Effect != fault.Crash {
				return
			}
		}
	}
}

// addsLatency reports whether f delays each message by at most f.Amount.
func addsLatency(f fault.Fault) bool { return f.Effect == fault.Latency || f.Effect == fault.Jitter }

// latencyOf returns the most latency that f adds to a message, or 0 if f is another kind of fault.
func latencyOf(f fault.Fault) time.Duration {
	if addsLatency(f) {
		return time.Duration(f.Amount)
	}
	return 0
}

// addUnrecordedPauses adds the pauses that the header lists to t.Faults, unless the events record
// pauses too. A history that a user has recorded may have them only in its header.
func (t *Timeline) addUnrecordedPauses() {
	if slices.ContainsFunc(t.Faults, func(f Fault) bool { return f.Impact() == fault.Pauses }) {
		return
	}
	for _, i := range t.Paused {
		pause := fault.Fault{Effect: fault.Pause, Target: i.Client}
		t.Faults = append(t.Faults, Fault{From: i.From, To: i.To, Fault: pause, Began: -1, Ended: -1})
	}
	slices.SortStableFunc(t.Faults, func(a, b Fault) int { return cmp.Compare(a.From, b.From) })
}

// FaultScope summarizes, for one client, the faults that had begun by the given time. It returns:
//
//   - whom the faults hit: nobody, only other clients, or this client. A fault of the server hits
//     every client.
//   - the time by which all of those faults had healed. The faults of other clients count too,
//     because a paused holder, for example, can keep this client waiting. The time is 0 if there was
//     no fault, and is later than the given time if a fault is still active.
func (t *Timeline) FaultScope(client int, at time.Duration) (e limits.FaultScope, healed time.Duration) {
	healed, begun := t.faultsOfOthers.healedAt(at)
	if !begun {
		return limits.NoFault, 0
	}
	e = limits.OtherClient
	for _, target := range []int{client, fault.Store} {
		faults := t.faultsOf[target]
		if own, begun := faults.healedAt(at); begun {
			e, healed = limits.ThisClient, max(healed, own)
		}
	}
	return e, healed
}

// TimesToCheck returns the times at which to check whether a wait, which spans s, has exceeded its
// time limit. These times are the instant before each fault that began during s, and the end of s.
//
// Checking only the end would not do, because a time limit starts again when a fault heals. For
// example, c0 has already waited for too long when a fault begins, and gets the lock soon after the
// fault has healed. At the end of s, the wait would seem short.
func (t *Timeline) TimesToCheck(s index.Span) (all []time.Duration) {
	for _, f := range t.Faults[sort.Search(len(t.Faults), func(i int) bool { return t.Faults[i].From > s.From }):] {
		if f.From > s.To {
			break
		}
		all = append(all, f.From-1)
	}
	return append(all, s.To)
}

// Overdue checks whether a client that waited during s had to wait for too long. It returns the
// first part of s that exceeded the time limit, or false if no part did. The caller supplies the
// limit as a function, because the limit depends on whom the faults have hit. The time in which the client
// could not reach the server does not count; see obstaclesOf.
func (p *Pass) Overdue(client int, s index.Span, limit func(limits.FaultScope) time.Duration) (late index.Span, ok bool) {
	for _, at := range p.TimesToCheck(s) {
		scope, healed := p.FaultScope(client, at)
		// The wait counts only from when the faults so far had healed.
		late = index.Span{From: max(s.From, healed), To: at}
		tooLong := p.Running(late.From, at) > limit(scope)
		excused := tooLong && p.Running(late.From, at, slices.Concat(p.obstaclesOf(client), p.SlowReplies)...) <= limit(scope)
		if !p.Exempts(healed > at || excused, index.ExemptDisturbed) && p.Exceeds(late.From, at, limit(scope)) {
			return late, true
		}
	}
	return index.Span{}, false
}

// HalfOpenDuring reports whether, at some time in s, a process was running whose connections had been
// made half-open. Such a process may be waiting for a reply that never comes. A history cannot show whether
// the process would wait for ever, or has a read timeout that is longer than s. So a wait that this can
// explain is only a warning.
func (t *Timeline) HalfOpenDuring(s index.Span) bool {
	return slices.ContainsFunc(t.Faults, func(f Fault) bool {
		return f.Effect == fault.HalfOpen && f.From <= s.To && t.LastEvent(f.Target, s.From, history.OpExit) < f.Began
	})
}

// WithRecovery returns the span of f, extended by the time that a client may need to recover from
// f. A lease that is granted during that extra time may still be lost because of f.
func (t *Timeline) WithRecovery(f Fault) index.Span {
	switch {
	case f.OfServer():
		// A client's connection pool may still have connections that the fault has broken.
		f.To += limits.StartupTime
	case t.Profile.Session && (f.OfNetwork() || f.Impact() == fault.Pauses):
		// The lease ends with the client's session on the server. The session may expire even after the
		// fault, because it missed heartbeats during the fault.
		f.To += t.Expiry
	}
	return f.Span
}

// FaultDuring reports whether a fault of any client or of the server, or the recovery from it,
// overlaps [from, to].
func (t *Timeline) FaultDuring(from, to time.Duration) bool {
	return t.FaultsByTime.Any(from-t.LongestRecovery(), to, func(f Fault) bool { return t.WithRecovery(f).Overlaps(from, to) })
}

// LongestRecovery returns the most that WithRecovery adds to a fault.
func (t *Timeline) LongestRecovery() time.Duration { return max(limits.StartupTime, t.Expiry) }

// Pauses returns the times in which a fault kept the client from running.
func (t *Timeline) Pauses(client int) []index.Span { return slices.Clip(t.pauses[client]) }

// Blocked reports whether the acquire of h appears to have been blocked in the server until f
// ended. That can happen even if f hit another client. For example, f may have paused that client
// inside a transaction that the acquire had to wait for.
func (t *Timeline) Blocked(h *index.Hold, f Fault) bool {
	// The end of a fault is recorded a little after the fault has really ended.
	end := f.To - limits.FaultEndSlack(t.RequestTimeout)
	// A blocked acquire was in progress when f ended, and was granted soon afterwards.
	waited := h.Acquire.From < end && end <= h.Acquire.To && h.Acquire.To < f.To+t.Expiry
	// Its client also sent no request for a whole request timeout before f ended. A client that
	// kept sending requests was polling for a taken lock, and was not stuck in the server.
	return waited && t.LastRequest(h.Client, end).Time() < end-t.RequestTimeout
}

// faultsAsFelt returns the faults that hit the client, narrowed to what it felt of them. A fault that hits only some
// requests is replaced by one copy for each span in which it hit the client; see hitsOf. For example,
// a fault that loses one request in a thousand does nothing to most leases, however long it is active.
//
// Each hit is extended by the duration "longer", but not beyond the end of the fault.
func (t *Timeline) faultsAsFelt(client int, longer time.Duration) (all []Fault) {
	for _, f := range t.FaultsHitting(client) {
		all = t.appendFelt(all, f, client, longer)
	}
	return all
}

// appendFelt appends what the client felt of f, which hits it.
func (t *Timeline) appendFelt(all []Fault, f Fault, client int, longer time.Duration) []Fault {
	hits, known := t.hitsOf(f, client)
	if !known {
		return append(all, f)
	}
	var felt []index.Span
	for hit := range hits.During(f.From, f.To) {
		felt = append(felt, index.Span{From: max(hit.From, f.From), To: min(hit.To+longer, f.To)})
	}
	for _, s := range Union(felt) {
		all = append(all, Fault{s, f.Fault, f.Began, f.Ended})
	}
	return all
}

// feltBy returns faultsAsFelt(client, 0), for a search by time. It leaves out the faults that end a process,
// which hold up no message, and may last for the rest of the run.
func (t *Timeline) feltBy(client int) intervals.Index[Fault] {
	type key struct {
		client  int
		session bool // see WithoutGuessedSession
	}
	return Remember(t.Facts, key{client, t.Profile.Session}, func() intervals.Index[Fault] {
		return intervals.New(slices.DeleteFunc(t.faultsAsFelt(client, 0), func(f Fault) bool { return f.Impact() == fault.Kills }), Fault.Ends)
	})
}

// hitsOf returns the spans of the client's requests that f may have hit. The result "known" is false
// if f hits all requests, or if the history does not show which. Only a random run shows that.
func (t *Timeline) hitsOf(f Fault, client int) (hits intervals.Index[index.Span], known bool) {
	type key struct {
		client int
		slow   bool
	}
	byTime := func(slow bool, spans ...[]index.Span) intervals.Index[index.Span] {
		return Remember(t.Facts, key{client, slow}, func() intervals.Index[index.Span] {
			return intervals.New(Union(slices.Concat(spans...)), index.Span.Ends)
		})
	}
	switch {
	case t.IsProbe():
		return hits, false
	case f.Effect == fault.PacketLoss:
		// A lost packet shows only as a slow call. So the calls must include the requests that keep the
		// lease alive, which the heartbeats of a session are not.
		return byTime(true, t.slowCalls[client]), t.renews[client] && !t.Profile.Session
	case f.Chance == 0 || f.Chance == fault.Certain:
		return hits, false
	}
	return byTime(false, t.hits[client], t.hits[history.AllClients]), true
}

// readSlowCalls sets t.slowCalls and t.renews. A call is slow if its outcome is unknown, or if it took
// long enough to risk a timeout or to use up the slack at the start of a lease.
func (t *Timeline) readSlowCalls() {
	t.slowCalls = map[int][]index.Span{}
	t.renews = map[int]bool{}
	prompt := min(limits.RequestHeadroom(t.RequestTimeout), limits.LeaseStartSlack(t.TTL))
	for _, k := range t.Index.Calls {
		if k.InDoubt() || k.To-k.From >= prompt {
			t.slowCalls[k.Client] = append(t.slowCalls[k.Client], index.Span{From: k.From, To: min(k.ReturnedAt(), t.End)})
		}
		if t.Index.Events[k.Began].Background && k.To > k.From {
			t.renews[k.Client] = true
		}
	}
}

// readHits sets t.hits. A renewal with an unknown outcome counts as a hit, because a history that a user
// has recorded may show nothing else.
func (t *Timeline) readHits() {
	t.hits = map[int][]index.Span{}
	for _, i := range t.Params.Hits {
		t.hits[i.Client] = append(t.hits[i.Client], index.Span{From: i.From, To: i.To})
	}
	for _, k := range t.Index.Calls {
		if k.Op == history.OpRenew && k.Phase() == history.Info {
			t.hits[k.Client] = append(t.hits[k.Client], k.Span)
		}
	}
}

// An interruption is a time in which a client could not renew its lease, and that lasted long
// enough to cost the client the lease.
type interruption struct {
	index.Span
	// tooLong is the time within the span from which the lease may have been lost.
	tooLong time.Duration
}

// interruptionsOf returns the interruptions of a client.
func (p *Pass) interruptionsOf(client int) intervals.Index[interruption] {
	if all, known := p.interruptions[client]; known {
		return all
	}
	// gaps lists the client's pauses and network faults. They make an interruption
	// only if they add up to p.Brief within one ttl, because less than that leaves time to renew.
	gaps := p.Pauses(client)
	// outages lists the long stalls of the host, the stalls of the server, and the
	// faults that take the server down. Each of them is an interruption by itself, and may cost the
	// lease from its first instant.
	outages := slices.Concat(p.LongStalls(), p.ServerStalls)
	// Extend each hit of a fault by one ttl, because the client may be slow to repeat the request.
	for _, f := range p.faultsAsFelt(client, p.TTL) {
		if f.OfNetwork() {
			gaps = append(gaps, p.withRenewalPause(client, f.Span))
		} else if f.Impact() == fault.Outage {
			outages = append(outages, f.Span)
		}
	}
	all := slices.Concat(addingUp(Union(gaps), p.timingOf(client).Brief, p.TTL), addingUp(outages, 0, p.TTL))
	p.interruptions[client] = intervals.New(all, interruption.Ends)
	return p.interruptions[client]
}

// withRenewalPause extends s, in which a fault hit the client, by Profile.RenewalPause. It does so only if the
// client went on sending requests after that pause, so it does not excuse a holder that has stopped renewing.
func (p *Pass) withRenewalPause(client int, s index.Span) index.Span {
	pause := p.Profile.RenewalPause.D()
	if pause == 0 || s.To == index.Never {
		return s
	}
	over := s.To + pause
	if next := p.NextRequest(client, over-limits.WorkSlack); next != index.Never && p.Running(over, next) <= pause {
		s.To = over
	}
	return s
}

// addingUp finds the interruptions among the given gaps, which are spans in which a client could
// not renew its lease. It starts at each gap in turn, and adds up the durations of that gap and the
// following ones. If the sum reaches "length" within "window" of the start, these gaps make an
// interruption. Its field tooLong is the time at which the sum was reached, and it ends with the
// gap in which that happened.
//
// For example, with a length of 3s and a window of 10s, the gaps from 0s to 2s and from 5s to 7s
// make an interruption from 0s to 7s, whose tooLong is 6s.
//
// The gaps must be disjoint and in order, unless length is 0. In that case every gap is an
// interruption by itself.
func addingUp(gaps []index.Span, length, window time.Duration) (all []interruption) {
	for i, first := range gaps {
		left := length // how much is still missing from the sum
		for _, g := range gaps[i:] {
			// Give up on this series if the sum can no longer be reached within the window.
			if g.From+left > first.From+window {
				break
			}
			if g.To-g.From >= left {
				all = append(all, interruption{index.Span{From: first.From, To: g.To}, g.From + left})
				break
			}
			left -= g.To - g.From
		}
	}
	return all
}

// LongStalls returns the times in which the host stalled for long enough to cost a client its
// lease. That is so if the stalls add up to limits.LongStall within one ttl.
func (p *Pass) LongStalls() (all []index.Span) {
	for _, i := range addingUp(p.Stalls, limits.LongStall(p.TTL), p.TTL) {
		all = append(all, i.Span)
	}
	return all
}
