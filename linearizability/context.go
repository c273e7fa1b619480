package linearizability

import (
	"slices"

	"github.com/lockproof/lockproof/history"
)

// reach returns how long before a call, or before now, an event can be that a checker looks at
// when it judges them, apart from the grants and calls that last until then.
func reach(p *history.Params) int64 {
	ttl := int64(p.TTL)
	lease := ttl + 2*int64(p.MaxDrift()) + int64(p.NoticeSlack) + 2*int64(p.RoundTrip)
	return 2*max(lease, livenessBound(p), int64(p.Promises.HandOff), int64(p.Promises.FairAfter), int64(p.Promises.CallLimit),
		int64(p.Promises.RenewEvery), int64(p.Promises.TasksEnd), int64(p.PollEvery)) + lateTimers*int64(p.Lateness)
}

// selection chooses the context of the part that follows the one in x.
type selection struct {
	x *index
	p *history.Params
	// For each lock, and last for the calls without one: what follows may depend on all calls
	// that return at near or later, and these on all events from since on.
	near, since []int64
	keep        []bool // events
	grants      []keeping
}

// keeping says which events of a grant are kept.
type keeping uint8

const (
	nothing keeping = iota
	// itsCalls: not what it did with the resource and the data.
	itsCalls
	allEvents
)

// context appends to h the events that what follows may depend on, in their order. All events of
// the given time before the end are among them.
func (c *Checker) context(h history.Events, p *history.Params, back int64) history.Events {
	x := &c.index
	s := selection{x: x, p: p, keep: make([]bool, len(x.h)), grants: make([]keeping, len(x.grants))}
	s.times(back)
	s.holders()
	s.kinds()
	s.data()
	s.accesses()
	s.calls()
	s.others()
	s.crashes()
	for i, keep := range s.keep {
		if keep {
			h = append(h, s.judged(&x.h[i]))
		}
	}
	return h
}

// lockOf returns the position of an event's lock in near and since.
func (s *selection) lockOf(e *history.Event) int32 {
	if e.Lock == "" {
		return int32(len(s.x.locks))
	}
	return s.x.lockNamed(e.Lock)
}

// times determines near and since.
//
//	c0  |--acquire--|                                not kept
//	c1         |--acquire--|=======|                 kept, but not judged again
//	c2                          |--acquire - - -     open
//	         since       near  <-back->          end
func (s *selection) times(back int64) {
	x := s.x
	s.near = slices.Repeat([]int64{x.before(x.end, back)}, len(x.locks)+1)
	for i := range x.calls {
		if c := &x.calls[i]; c.ret < 0 {
			e := &x.h[c.at]
			lock := s.lockOf(e)
			s.near[lock] = min(s.near[lock], x.before(e.At, back))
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

// before returns a time that is at least the given one before at, not counting the time in which
// clients were stopped or the host was stalled.
func (x *index) before(at, d int64) int64 {
	from := at - d
	for i := len(x.lost) - 1; i >= 0; i-- {
		if l := &x.lost[i]; int64(l.From) < at && int64(l.To) > from {
			from -= min(int64(l.To), at) - int64(l.From)
		}
	}
	return from
}

// holders keeps the grants that may still hold their lock, that have recent events, or that have
// the greatest tokens.
func (s *selection) holders() {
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
			if g.ok >= since || x.locks[lock].tamperedFrom(g.sent) != unset {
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
				s.grants[at] = allEvents
			}
		}
		for _, at := range []int32{top, topExclusive} {
			if at >= 0 {
				s.grants[at] = max(s.grants[at], itsCalls)
			}
		}
		if top < 0 || !s.p.Promises.Tokens {
			continue
		}
		// Grants whose token nobody was told: that of a later one must be greater by so many.
		for _, at := range grants {
			if g := &x.grants[at]; g.token == 0 && (x.grants[top].token == 0 || g.ok >= x.grants[top].ok) {
				s.grants[at] = max(s.grants[at], itsCalls)
			}
		}
	}
}

// kinds keeps a grant that is renewed automatically and one that is not, if possible one that was
// renewed all the same: renewalOff judges those only beside each other.
func (s *selection) kinds() {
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
			s.grants[at] = max(s.grants[at], itsCalls)
		}
	}
}

// data keeps what the data of each lock may be: the last grant that shows it before the grants
// that are kept, and all that changed it since.
func (s *selection) data() {
	for _, uses := range s.x.dataUses() {
		first := slices.IndexFunc(uses, func(u dataUse) bool { return s.grants[u.grant] == allEvents })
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
				s.grants[u.grant] = allEvents
			}
		}
	}
}

// accesses keeps the last access to each resource before since, and the last one of a writer:
// they show its value, and the newest grants that it has seen.
func (s *selection) accesses() {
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
		s.keep[i], s.grants[at] = true, max(s.grants[at], itsCalls)
	}
}

// calls keeps the calls of grants that are kept, those that returned recently or have not
// returned, and acquires that may still take the lock.
func (s *selection) calls() {
	x := s.x
	for _, at := range x.reconnects {
		s.grants[at] = max(s.grants[at], itsCalls)
	}
	for i := range x.grants {
		if s.grants[i] != nothing {
			s.keep[x.grants[i].invokeAt] = true
		}
	}
	for lock := range x.locks {
		for _, t := range x.locks[lock].tries {
			if !t.failed && (t.until == 0 || t.settled >= s.since[lock]) {
				s.keep[t.callAt] = true
				if t.retAt >= 0 {
					s.keep[t.retAt] = true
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
		case e.Op == history.OpInspect: // it excuses nothing, so it is kept only to be judged
			keep = x.h[c.ret].At >= s.near[s.lockOf(e)]
		default:
			keep = x.h[c.ret].At >= s.since[s.lockOf(e)] || e.Op == history.OpClose && x.closing[e.Client].at == c.at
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

// others keeps the events of the grants that are kept, and those that belong to no call.
func (s *selection) others() {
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
			s.keep[i] = s.grants[at] == allEvents || s.grants[at] == itsCalls && !data
		}
	}
	for _, i := range tasks {
		s.keep[i] = true
	}
}

// crashes keeps the first crash of a client after each of its events that are kept.
func (s *selection) crashes() {
	lives := map[int]bool{}
	for i := range s.x.h {
		switch e := &s.x.h[i]; {
		case e.Op != history.OpCrash:
			if s.keep[i] {
				lives[e.Client] = true
			}
		case lives[e.Client]:
			s.keep[i], lives[e.Client] = true, false
		}
	}
}

// judged returns an event as what follows needs it. What a call says about others, and how many
// requests it sent, has been judged, and may depend on events that are not kept.
func (s *selection) judged(e *history.Event) history.Event {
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
