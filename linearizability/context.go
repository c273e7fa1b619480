package linearizability

import (
	"slices"

	"github.com/lockproof/lockproof/history"
)

// lookback returns how far before a call, or before the current time, a checker may look, not
// counting grants and calls that are still in progress then.
func lookback(p *history.Params) int64 {
	ttl := int64(p.TTL)
	lease := ttl + 2*int64(p.MaxDrift()) + int64(p.NoticeSlack) + 2*int64(p.RoundTrip)
	return 2*max(lease, progressBound(p), int64(p.Promises.HandOff), int64(p.Promises.FairAfter), int64(p.Promises.CallLimit),
		int64(p.Promises.RenewEvery), int64(p.Promises.TasksEnd), int64(p.PollEvery)) + timerChain*int64(p.Lateness)
}

// contextBuilder selects the context of the part that follows the one in x.
type contextBuilder struct {
	x *index
	p *history.Params
	// Indexed by lock, with a last entry for calls without one. The next part may depend on every
	// call that returns at or after near, and those calls on every event at or after since.
	near, since []int64
	keep        []bool // events
	grants      []retention
}

// retention says which events of a grant are kept.
type retention uint8

const (
	keepNone retention = iota
	// keepCalls omits accesses to the resource and to the lock's data.
	keepCalls
	keepAll
)

// appendContext appends to h, in order, the events that the next part may depend on. These
// include all events in the last back nanoseconds.
func (c *Checker) appendContext(h history.Events, p *history.Params, back int64) history.Events {
	x := &c.index
	s := contextBuilder{x: x, p: p, keep: make([]bool, len(x.h)), grants: make([]retention, len(x.grants))}
	s.setWindows(back)
	s.keepHolders()
	s.keepRenewalModes()
	s.keepData()
	s.keepAccesses()
	s.keepOpenCalls()
	s.keepOthers()
	s.keepCrashes()
	for i, keep := range s.keep {
		if keep {
			h = append(h, s.strip(&x.h[i]))
		}
	}
	return h
}

// lockOf returns the position of an event's lock in near and since.
func (s *contextBuilder) lockOf(e *history.Event) int32 {
	if e.Lock == "" {
		return int32(len(s.x.locks))
	}
	return s.x.lockID(e.Lock)
}

// setWindows computes near and since.
//
//	c0  |--acquire--|                                not kept
//	c1         |--acquire--|=======|                 kept, but not checked again
//	c2                          |--acquire - - -     open
//	         since       near  <-back->          end
func (s *contextBuilder) setWindows(back int64) {
	x := s.x
	s.near = slices.Repeat([]int64{x.rewind(x.end, back)}, len(x.locks)+1)
	for i := range x.calls {
		if c := &x.calls[i]; c.ret < 0 {
			e := &x.h[c.at]
			lock := s.lockOf(e)
			s.near[lock] = min(s.near[lock], x.rewind(e.At, back))
		}
	}
	s.since = slices.Clone(s.near)
	for i := range x.calls {
		c := &x.calls[i]
		e := &x.h[c.at]
		if lock := s.lockOf(e); c.ret >= 0 && x.h[c.ret].At >= s.near[lock] {
			s.since[lock] = min(s.since[lock], e.At)
		}
	}
}

// rewind returns a time at least d before at, not counting client pauses and host stalls.
func (x *index) rewind(at, d int64) int64 {
	from := at - d
	for i := len(x.pauses) - 1; i >= 0; i-- {
		if l := &x.pauses[i]; int64(l.From) < at && int64(l.To) > from {
			from -= min(int64(l.To), at) - int64(l.From)
		}
	}
	return from
}

// keepHolders keeps the grants that may still hold their lock, have recent events, or have the
// greatest tokens.
func (s *contextBuilder) keepHolders() {
	x := s.x
	latest := make([]int64, len(x.grants)) // time of the last event
	for i := range x.h {
		if e := &x.h[i]; e.Grant > 0 && e.Op != history.OpCrash {
			at, _ := x.byGrant.get(e.Grant)
			latest[at] = e.At
		}
	}
	for lock := range x.locks {
		grants, since := x.locks[lock].grants, s.since[lock]
		taken := unset                            // the last request of a writer that was granted before since
		top, topExclusive := int32(-1), int32(-1) // before since; later grants are kept anyway
		for _, at := range grants {
			g := &x.grants[at]
			if g.mode == history.Exclusive && g.ok < since {
				taken = max(taken, g.sent)
			}
			if g.ok >= since || x.locks[lock].nextTamper(g.sent) != unset {
				continue
			}
			if top < 0 || g.token >= x.grants[top].token {
				top = at
			}
			if g.mode == history.Exclusive && (topExclusive < 0 || g.token >= x.grants[topExclusive].token) {
				topExclusive = at
			}
		}
		for _, at := range grants {
			g := &x.grants[at]
			free := g.releasePhase == history.OK && g.released < since && g.proof(&s.p.Promises) >= history.ReleaseProvesGone
			// A later grant of a semaphore may be that of another permit.
			permit := s.p.Promises.Holders > 1 && g.hold(at, &s.p.Promises).endLo >= since
			if max(latest[at], g.releaseSettled) >= since || g.beliefEnd == never || !free && taken <= g.ok || permit {
				s.grants[at] = keepAll
			}
		}
		for _, at := range []int32{top, topExclusive} {
			if at >= 0 {
				s.grants[at] = max(s.grants[at], keepCalls)
			}
		}
		if top < 0 || !s.p.Promises.Tokens {
			continue
		}
		// Each grant with an unknown token raises the minimum token of later grants.
		for _, at := range grants {
			if g := &x.grants[at]; g.token == 0 && (x.grants[top].token == 0 || g.ok >= x.grants[top].ok) {
				s.grants[at] = max(s.grants[at], keepCalls)
			}
		}
	}
}

// keepRenewalModes keeps one grant with automatic renewal and one without, preferably one that
// was renewed anyway. renewalOff checks only histories that have both.
func (s *contextBuilder) keepRenewalModes() {
	if !s.p.Promises.RenewalOff {
		return
	}
	x := s.x
	renewing := slices.IndexFunc(x.grants, func(g grant) bool { return g.renews })
	other := slices.IndexFunc(x.grants, func(g grant) bool { return !g.renews })
	for i := range x.h {
		if e := &x.h[i]; e.Op == history.OpRenew && e.Renews {
			if at, _ := x.byGrant.get(e.Grant); !x.grants[at].renews {
				other = int(at)
				break
			}
		}
	}
	for _, at := range []int{renewing, other} {
		if at >= 0 {
			s.grants[at] = max(s.grants[at], keepCalls)
		}
	}
}

// keepData keeps the grants that determine each lock's data: the last one that establishes its
// value before the kept grants, and all that used it since.
func (s *contextBuilder) keepData() {
	for _, uses := range s.x.dataUses() {
		first := slices.IndexFunc(uses, func(u dataUse) bool { return s.grants[u.grant] == keepAll })
		if first < 0 {
			first = len(uses)
		}
		for k := first - 1; k >= 0; k-- {
			if uses[k].foundAt >= 0 || uses[k].sure {
				first = k
				break
			}
		}
		for _, u := range uses[first:] {
			if u.foundAt >= 0 || len(u.changes) > 0 {
				s.grants[u.grant] = keepAll
			}
		}
	}
}

// keepAccesses keeps the last access to each resource before since, and the last by a writer.
// They establish its value and the newest grants that it has seen.
func (s *contextBuilder) keepAccesses() {
	type resource struct {
		lock              int32
		fenced, exclusive bool
	}
	last := map[resource]int{}
	for i := range s.x.h {
		e := &s.x.h[i]
		if e.Op != history.OpRead && e.Op != history.OpWrite {
			continue
		}
		at, _ := s.x.byGrant.get(e.Grant)
		g := &s.x.grants[at]
		switch {
		case e.At >= s.since[g.lock]:
			s.keep[i] = true
		case e.Phase == history.OK:
			last[resource{g.lock, e.Fenced, false}] = i
			if g.mode == history.Exclusive {
				last[resource{g.lock, e.Fenced, true}] = i
			}
		}
	}
	for _, i := range last {
		at, _ := s.x.byGrant.get(s.x.h[i].Grant)
		s.keep[i], s.grants[at] = true, max(s.grants[at], keepCalls)
	}
}

// keepOpenCalls keeps the calls of kept grants, calls that are open or returned recently, and
// acquires that may still take effect.
func (s *contextBuilder) keepOpenCalls() {
	x := s.x
	for _, at := range x.reconnects {
		s.grants[at] = max(s.grants[at], keepCalls)
	}
	for i := range x.grants {
		if s.grants[i] != keepNone {
			s.keep[x.grants[i].invokeEvent] = true
		}
	}
	for lock := range x.locks {
		for _, t := range x.locks[lock].attempts {
			if !t.failed && (t.until == 0 || t.settled >= s.since[lock]) {
				s.keep[t.callEvent] = true
				if t.retEvent >= 0 {
					s.keep[t.retEvent] = true
				}
			}
		}
	}
	for _, c := range x.aborted {
		if s.keep[c.at] && c.gaveUp >= 0 {
			s.keep[c.gaveUp] = true
		}
	}
	for i := range x.calls {
		c := &x.calls[i]
		e := &x.h[c.at]
		keep := s.keep[c.at]
		switch {
		case e.Grant > 0:
			continue
		case keep || e.Op == history.OpAcquire && c.ret >= 0 && x.h[c.ret].Phase == history.OK:
		case c.ret < 0:
			keep = true
		case e.Op == history.OpInspect: // it excuses nothing, so it is kept only to be checked
			keep = x.h[c.ret].At >= s.near[s.lockOf(e)]
		default:
			keep = x.h[c.ret].At >= s.since[s.lockOf(e)] || e.Op == history.OpClose && x.lastClose[e.Client].at == c.at
		}
		if keep {
			s.keep[c.at] = true
			for _, at := range []int32{c.ret, c.gaveUp} {
				if at >= 0 {
					s.keep[at] = true
				}
			}
		}
	}
}

// keepOthers keeps the events of kept grants, and those that belong to no call.
func (s *contextBuilder) keepOthers() {
	x := s.x
	noLock := len(x.locks)
	tasks := map[int]int{}    // those that are running, by process
	closing := map[int]bool{} // by process, whether the invoke is kept
	for i := range x.h {
		e := &x.h[i]
		switch {
		case e.Op == history.OpTamper:
			s.keep[i] = true
		case e.Op == history.OpClose && e.Phase == history.Invoke:
			closing[e.Process] = s.keep[i]
		case e.Op == history.OpClose: // an acquire may need the invoke alone
			s.keep[i] = closing[e.Process]
		case e.Op == history.OpTasks:
			if s.keep[i] = e.At >= s.since[noLock]; e.Phase == history.Invoke {
				tasks[e.Process] = i
			} else {
				delete(tasks, e.Process)
			}
		case e.Grant == 0 || e.Op == history.OpRead || e.Op == history.OpWrite || e.Op == history.OpCrash:
		default:
			at, _ := x.byGrant.get(e.Grant)
			data := e.Op == history.OpLoad || e.Op == history.OpStore
			s.keep[i] = s.grants[at] == keepAll || s.grants[at] == keepCalls && !data
		}
	}
	for _, i := range tasks {
		s.keep[i] = true
	}
}

// keepCrashes keeps the first crash of a client after each of its kept events.
func (s *contextBuilder) keepCrashes() {
	incarnation := map[int]bool{}
	for i := range s.x.h {
		switch e := &s.x.h[i]; {
		case e.Op != history.OpCrash:
			if s.keep[i] {
				incarnation[e.Client] = true
			}
		case incarnation[e.Client]:
			s.keep[i], incarnation[e.Client] = true, false
		}
	}
}

// strip returns e as the next part needs it. An old call loses its claims about other clients and
// its request count: they were already checked, and may depend on discarded events.
func (s *contextBuilder) strip(e *history.Event) history.Event {
	of := *e
	if e.At < s.near[s.lockOf(e)] && e.Phase != history.Invoke {
		of.Requests, of.Holder, of.Held, of.Unsure = 0, 0, false, false
		if e.Op == history.OpAcquire {
			of.Limit, of.Value = false, 0
		}
		if e.Op == history.OpAcquire && e.Phase == history.Info {
			of.Requests = e.Requests // without them, hand-off assumes that it may still hold the lock
		}
	}
	return of
}
