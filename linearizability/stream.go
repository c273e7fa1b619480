package linearizability

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// defaultPartSize is the initial size of a Stream's parts, in events. A part grows with its
// context, up to maxPartGrowth times its initial size.
const (
	defaultPartSize = 1 << 18
	maxPartGrowth   = 8
)

// Stream checks a history of any length in bounded memory, by running the checkers on overlapping
// parts. Each part starts with its context, the earlier events that later ones may depend on:
// current holders and waiters, the latest tokens, and everything in the last few TTLs.
//
//	part 1  |==========================|
//	part 2                  |--context-|==========================|
//	part 3                                             |--context-|=======
//
// A property is violated if it is violated in any part. If a context grows too large, because too
// many events depend on each other, the rest of the history is not checked and no property is ok.
//
// Besides the parts, a Stream retains 4 bytes per grant and 16 per process.
type Stream struct {
	params                  history.Params
	size, maxSize           int // of a part, in events
	checker, contextChecker Checker
	part, spare             history.Events
	read                    int // events of the whole history
	parts                   int
	validator               streamValidator
	// properties are the worst results so far.
	properties []Property
	// evidence is the sum over the parts so far, and repeated the sum over their contexts, which
	// evidence counts twice.
	evidence, repeated [numProperties]Evidence
	coverage           Coverage
	// malformed or gaveUp is the reason why the rest of the history is not checked, if any.
	malformed, gaveUp string
	// sample is the part in which a property was first found violated.
	sample       history.Events
	sampleParams history.Params
	samplePart   int // its number
}

// NewStream returns a Stream that checks about size events at a time. A size of 0 means 262,144.
func NewStream(p history.Params, size int) *Stream {
	if size == 0 {
		size = defaultPartSize
	}
	return &Stream{params: p, size: size, maxSize: maxPartGrowth * size}
}

// Add adds the next event. It returns false if further events cannot change the verdict: the
// history is malformed, the Stream gave up, or ctx is done.
func (s *Stream) Add(ctx context.Context, e history.Event) bool {
	if n := len(s.part); n >= s.size && s.part[n-1].At < e.At {
		// Events with the same timestamp stay in one part.
		s.checkPart(ctx, false)
	}
	if s.done() || ctx.Err() != nil {
		return false
	}
	ended, err := s.validator.add(s.read, &e)
	switch {
	case err != nil:
		if s.load(&s.params) { // else an earlier event is malformed
			s.malformed = err.Error()
		}
	case ended:
		s.gaveUp = fmt.Sprintf("c%d's %v of %s at %s concerns grant %d, which ended in an earlier part",
			e.Client, e.Op, e.Lock, humanize.Time(e.At), e.Grant)
	case e.Op.OfProbe() || s.params.Profile != nil:
		s.gaveUp = "the history of a probe must be checked as a whole"
	case e.Op == history.OpTamper && s.parts > 0:
		s.gaveUp = fmt.Sprintf("the record of %s was modified externally at %s, which may excuse much earlier events", e.Lock, humanize.Time(e.At))
	case len(s.part) >= 2*s.maxSize:
		s.gaveUp = "too many events have the same time, " + humanize.Time(e.At)
	}
	if s.done() {
		return false
	}
	s.part = append(s.part, e)
	s.read++
	return true
}

// done reports whether further events cannot change the verdict.
func (s *Stream) done() bool { return s.gaveUp != "" || s.malformed != "" }

// Finish checks the last part and returns the verdict and coverage of the whole history. The
// coverage has no durations.
func (s *Stream) Finish(ctx context.Context) (Verdict, Coverage) {
	if s.malformed == "" {
		s.checkPart(ctx, true)
	}
	v := Verdict{StoreContractBroken: s.params.StoreContractBroken, Malformed: s.malformed}
	for i, def := range properties {
		p := Property{Name: def.name, Class: def.class, Detail: "malformed history: " + s.malformed}
		if s.malformed == "" {
			p = s.overall(s.properties[i])
			p.Evidence = s.evidence[i].minus(s.repeated[i])
		}
		v.add(p, &s.params.Promises)
	}
	v.conclude()
	return v, s.coverage
}

// overall turns the worst result of a property into its result for the whole history.
func (s *Stream) overall(p Property) Property {
	switch {
	case s.gaveUp != "" && p.Verdict != Violation:
		return Property{Name: p.Name, Class: p.Class, Detail: fmt.Sprintf("undecided after %s: %s", humanize.Counted(s.read, "event"), s.gaveUp)}
	case p.Verdict == Unknown:
		p.Events = nil // indexes into a discarded part
	case p.Verdict == OK && s.parts > 1:
		p.Detail = fmt.Sprintf("held in %s, checked in %d parts", humanize.Counted(s.read, "event"), s.parts)
	}
	return p
}

// Sample returns the first part with a violation, and its parameters, or nil if there was none.
// Only counterexamples found in this part have Events, which are indexes into it.
func (s *Stream) Sample() (history.Params, history.Events) { return s.sampleParams, s.sample }

// load loads the part, and reports whether it is well formed.
func (s *Stream) load(p *history.Params) bool {
	err := s.checker.load(p, s.part)
	if err == nil {
		return true
	}
	if bad := (&malformedError{}); errors.As(err, &bad) {
		bad.at += s.read - len(s.part)
	}
	s.malformed = err.Error()
	return false
}

// checkPart checks the current part and, unless it is the last, starts the next one.
func (s *Stream) checkPart(ctx context.Context, last bool) {
	p := s.params
	partial := !last || s.gaveUp != ""
	s.checker.index.partial, s.contextChecker.index.partial = partial, true
	if partial {
		p.End = 0 // the part ends with its last event
	}
	if !s.load(&p) {
		return
	}
	v := Verdict{}
	s.checker.checkAll(ctx, &p, &v)
	s.parts++
	counted := s.checker.loadedCoverage(&p)
	s.coverage.Add(counted.counts())
	s.merge(&p, v.Properties, last)
	if !last && ctx.Err() == nil {
		s.nextPart(ctx, &p)
	}
}

// endOfPart rewords messages about the end of the run for a part that ends earlier.
var endOfPart = strings.NewReplacer("the end of the run", "the end of this part", "the run ended", "this part ended")

// merge keeps the worse result for each property.
func (s *Stream) merge(p *history.Params, found []Property, last bool) {
	first := s.properties == nil
	if first {
		s.properties = make([]Property, len(found))
	}
	for i := range found {
		now, before := &found[i], &s.properties[i]
		s.evidence[i] = s.evidence[i].Plus(now.Evidence)
		if now.Name == TokenOrder && now.Verdict == OK && !last && len(s.checker.index.grants) == 0 {
			now.Verdict = Unknown // later grants may all be without a token
		}
		if !first && s.rank(now) <= s.rank(before) {
			continue
		}
		*before = *now
		if now.Verdict != Violation {
			continue
		}
		if !last {
			before.Detail = endOfPart.Replace(before.Detail)
		}
		if s.sample == nil {
			s.sample, s.sampleParams, s.samplePart = s.part, *p, s.parts
		}
		if s.samplePart != s.parts {
			before.Events = nil
		}
	}
}

// rank orders the results of a property in different parts. The highest is the overall result.
func (s *Stream) rank(p *Property) int {
	switch {
	case p.Verdict == Violation:
		return 4
	case p.Verdict == Unknown && len(p.Events) > 0:
		return 5 // an inconsistent resource proves nothing, whatever else it shows
	case p.Verdict == Unknown && (p.Name == Progress || p.Name == TokenOrder):
		return 1 // this part has nothing to check
	case p.Verdict == Unknown:
		return 3
	case p.Verdict == OK:
		return 2
	}
	return 0
}

// nextPart starts the next part with its context. A context that is too short can cause a false
// positive. To detect that, nextPart checks the context on its own, and widens it if it shows a
// violation that was not found before.
func (s *Stream) nextPart(ctx context.Context, p *history.Params) {
	for back := lookback(p); ; back = min(4*back, int64(history.Forever)) {
		next := s.checker.appendContext(s.spare[:0], p, back)
		s.spare = next
		if len(next) > s.maxSize/2 {
			s.gaveUp = fmt.Sprintf("more than %s up to %s depend on each other",
				humanize.Counted(s.maxSize/2, "event"), humanize.Time(s.checker.index.end))
			s.part = nil
			return
		}
		whole := len(next) == len(s.part)
		if s.contextChecker.load(p, next) != nil && !whole {
			continue
		}
		v := Verdict{}
		s.contextChecker.checkAll(ctx, p, &v)
		if s.hasNewViolation(v.Properties) && !whole {
			continue
		}
		for i := range v.Properties {
			s.repeated[i] = s.repeated[i].Plus(v.Properties[i].Evidence)
		}
		counted := s.contextChecker.loadedCoverage(p)
		s.coverage.subtract(&counted)
		s.validator.discard(&s.checker.index, &s.contextChecker.index)
		s.spare = s.part
		if len(s.sample) > 0 && &s.sample[0] == &s.part[0] {
			s.spare = nil
		}
		s.part, s.size = next, min(s.maxSize, max(s.size, 4*len(next)))
		return
	}
}

// hasNewViolation reports whether found violates a property that was not violated before.
func (s *Stream) hasNewViolation(found []Property) bool {
	for i := range found {
		if found[i].Verdict == Violation && s.properties[i].Verdict != Violation {
			return true
		}
	}
	return false
}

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
			s.keep[i] = e.At >= s.since[noLock]
			if e.Phase == history.Invoke {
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
	stripped := *e
	if e.At < s.near[s.lockOf(e)] && e.Phase != history.Invoke {
		stripped.Requests, stripped.Holder, stripped.Held, stripped.Unsure = 0, 0, false, false
		if e.Op == history.OpAcquire {
			stripped.Limit, stripped.Value = false, 0
		}
		if e.Op == history.OpAcquire && e.Phase == history.Info {
			stripped.Requests = e.Requests // without them, hand-off assumes that it may still hold the lock
		}
	}
	return stripped
}

// streamValidator remembers enough about discarded events for a Stream to reject the same
// malformed histories as Validate.
type streamValidator struct {
	discarded idMap // grants
	byProcess idMap
	processes []processState
	crashes   []int32 // of each client
}

type processState struct {
	client  int32
	crashes int32 // of its client when it began
	ended   bool  // an acquire or a release ended with info
}

// add records event i of the whole history. It returns an error if the event contradicts an
// earlier one, and reports whether it refers to a discarded grant.
func (s *streamValidator) add(i int, e *history.Event) (over bool, err error) {
	invalid := e.Process < 0 || e.Grant < 0 || e.Client < 0 || e.Client >= history.MaxClients // reported with its part
	if invalid || e.Op == history.OpTamper || e.Op == history.OpTasks {
		return false, nil
	}
	for len(s.crashes) <= e.Client {
		s.crashes = append(s.crashes, 0)
	}
	at, known := s.byProcess.get(int64(e.Process))
	if !known {
		at = int32(len(s.processes))
		s.byProcess.put(int64(e.Process), at)
		s.processes = append(s.processes, processState{client: int32(e.Client), crashes: s.crashes[e.Client]})
	}
	p := &s.processes[at]
	switch {
	case int(p.client) != e.Client:
		return false, malformed(i, e, "process %d belongs to c%d", e.Process, p.client)
	case p.crashes != s.crashes[e.Client] && e.Op != history.OpRead && e.Op != history.OpWrite:
		return false, malformed(i, e, "process %d has crashed", e.Process)
	case p.ended && e.Op == history.OpAcquire && e.Phase == history.Invoke:
		return false, malformed(i, e, "process %d ended with an info; the client must continue as a new process", e.Process)
	case e.Op == history.OpCrash:
		s.crashes[e.Client]++
	case e.Phase == history.Info && (e.Op == history.OpAcquire || e.Op == history.OpRelease):
		p.ended = true
	}
	if e.Op == history.OpCrash {
		return false, nil // it may name any grant
	}
	_, over = s.discarded.get(e.Grant)
	if over && e.Op == history.OpAcquire {
		return false, malformed(i, e, "grant %d already exists", e.Grant)
	}
	return over, nil
}

// discard records the grants that are in one part but not in the next.
func (s *streamValidator) discard(before, next *index) {
	for i := range before.grants {
		id := before.grants[i].id
		if _, kept := next.byGrant.get(id); !kept {
			s.discarded.put(id, 0)
		}
	}
}
