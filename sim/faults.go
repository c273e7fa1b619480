package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
)

// activeFault is a fault of the plan or of Inject, with its state. Both go through the same steps:
//
//	start ──(if it fires at a request: armed, until reach picks one)──► fire ──► end
//
// Events start and end a fault of the plan, and the caller of Inject the others.
type activeFault struct {
	fault.Fault
	effect
	effectState
	index  int // in World.plan
	moment fault.Moment
	// fired is the callback of Inject. It is nil for a fault of the plan.
	fired func()

	start, end *event // while queued; start is also the end of Trigger.Idle
	counted    int    // matching requests so far
	nth        uint64 // the id of the Nth, once it has been sent
	firing     int    // index in World.firings, or -1 until it has fired
	ended      bool
	held       []*event // messages that go on when it ends
}

// Check returns an error if f is invalid, or one that wraps errors.ErrUnsupported if the simulator does not implement it.
func Check(f fault.Fault) error {
	if err := f.Validate(); err != nil {
		return err
	}
	if _, ok := effects[f.Effect]; !ok {
		return fault.UnsupportedError("the simulator does not implement it")
	}
	if f.Class.OfApplication() {
		return fault.UnsupportedError("only an application has requests of its lock and of its work")
	}
	return nil
}

// ParseEffects parses "none", or a comma-separated list of effects, groups of effects ("clock",
// "network", "message", "process" and "store") and "all". A group and "all" select the effects that
// the simulator implements and under which a lock must keep its promises, apart from a few that have
// to be named. Each effect is returned once, in the order of [fault.Effects].
func ParseEffects(s string) ([]fault.Effect, error) {
	return fault.ParseEffects(s, slices.DeleteFunc(fault.Effects(), func(e fault.Effect) bool { return Check(e.Forms()[0]) != nil }))
}

// checkFault is like Check, for a world of that many clients.
func checkFault(f fault.Fault, clients int) error {
	if f.Target >= clients {
		return fmt.Errorf("Target %d is out of range for Clients %d", f.Target, clients)
	}
	return Check(f)
}

// validatePlan returns an error for a fault that cannot be injected. Faults may be in any order and may overlap.
func validatePlan(p fault.Plan, clients int) error {
	for i, f := range p {
		if err := checkFault(f, clients); err != nil {
			return fmt.Errorf("sim: Plan[%d] (%s): %w", i, f, err)
		}
		if f.Duration == 0 && f.Span() == fault.Lasting {
			return fmt.Errorf("sim: Plan[%d] (%s) has no Duration", i, f)
		}
	}
	return nil
}

func (w *World) addFault(f fault.Fault) *activeFault {
	p := &activeFault{Fault: f, effect: effects[f.Effect], index: len(w.plan), moment: f.FiresAt(), firing: -1}
	w.plan = append(w.plan, p)
	return p
}

func (w *World) schedulePlan(plan fault.Plan) {
	w.firings = make([]Firing, 0, len(plan))
	for _, f := range plan {
		p := w.addFault(f)
		p.start = w.scheduleFault(evFaultStart, p, f.Start)
		if f.Nth == 0 && f.Span() != fault.Instant {
			p.end = w.scheduleFault(evFaultEnd, p, f.End())
		}
	}
}

func (w *World) scheduleFault(kind eventKind, p *activeFault, at time.Duration) *event {
	ev := w.newEvent(kind, nil)
	ev.fault = p.index
	w.queue.push(at, ev)
	return ev
}

// faultDue handles an event of scheduleFault.
func (w *World) faultDue(ev *event) {
	p, kind := w.plan[ev.fault], ev.kind
	w.freeEvent(ev)
	switch kind {
	case evFaultStart:
		p.start = nil
		w.startFault(p)
	case evFire:
		p.start = nil
		w.fire(p)
	default:
		p.end = nil
		w.endFault(p)
	}
}

// Inject starts f now, like a fault of the plan. Start and Duration are ignored: the fault lasts
// until end is called, which disarms it if it has not fired and has no effect the second time. fired,
// if not nil, is called once as an observer when the fault begins. Inject and end may be called from
// a task, but a task cannot crash its own process. If the world cannot inject f, the error wraps
// errors.ErrUnsupported.
//
// Once Inject or LogRequests has been called, any task or callback may cancel a context that a task
// of another node waits with.
func (w *World) Inject(f fault.Fault, fired func()) (end func() error, err error) {
	f.Start, f.Duration = w.now, 0
	if err := checkFault(f, w.config.Clients); err != nil {
		return nil, err
	}
	if effects[f.Effect].needsVersions {
		return nil, fault.UnsupportedError("the simulated store keeps old versions only for the faults of a plan")
	}
	ownProcess := w.current != nil && w.current.node.index == f.Target
	if ownProcess && f.Effect == fault.Crash && !f.AtRequest() {
		return nil, fault.UnsupportedError("a task cannot crash its own process")
	}
	if fired == nil {
		fired = func() {}
	}
	p := w.addFault(f)
	p.fired, w.scripted = fired, true
	w.outsideTask(func() { w.startFault(p) })
	return func() error {
		w.outsideTask(func() { w.endFault(p) })
		return nil
	}, nil
}

// outsideTask calls f as an observer, even from a task. A crash runs the tasks that it unwinds, after
// which the calling task must be the current one again.
func (w *World) outsideTask(f func()) {
	if w.closed {
		return
	}
	t := w.current
	w.current = nil
	w.observe(f)
	w.current = t
}

// Heal ends every fault now, in the plan's order, and cancels those that have not begun: links work, clocks run
// at the correct rate, crashed processes restart. Clocks keep the time that they have gained or lost.
func (w *World) Heal() {
	for _, p := range w.plan {
		w.endFault(p)
	}
	w.mix(uint64(w.now))
}

// armed returns the list of the faults that wait for requests at a target.
func (w *World) armed(target int) *[]*activeFault {
	if target == fault.Store {
		return &w.store.armed
	}
	return &w.nodes[target].armed
}

func (w *World) disarm(p *activeFault) { *w.armed(p.Target) = without(*w.armed(p.Target), p) }

func (w *World) startFault(p *activeFault) {
	if p.moment != "" {
		*w.armed(p.Target) = append(*w.armed(p.Target), p)
	}
	if p.moment == "" || p.Chance > 0 {
		w.fire(p)
	}
}

// reach fires those of the armed faults that wait for the request of c to reach a moment. The ones that act on its
// next message are added to c.hits.
func (w *World) reach(armed []*activeFault, c *call, at fault.Moment) {
	if len(armed) == 0 || c.kind == opTrip {
		return
	}
	// Firing removes a fault from the list, so iterate over a copy.
	var few [16]*activeFault
	for _, p := range append(few[:0], armed...) {
		switch {
		case !w.picks(p, c, at):
		case p.Idle == 0:
			if c.logged != 0 {
				w.log.Hit(c.logged, p.Effect)
			}
			if p.onMessage != nil {
				c.hits = append(c.hits, p)
			}
			w.fire(p)
		case p.start == nil:
			p.start = w.scheduleFault(evFire, p, w.now+p.Idle)
		default:
			w.queue.move(p.start, w.now+p.Idle)
		}
	}
}

// picks counts a request that has reached a moment, and reports whether the trigger of p picks it.
func (w *World) picks(p *activeFault, c *call, at fault.Moment) bool {
	countsAt := fault.Sent
	if p.moment == fault.Before {
		countsAt = fault.Before
	}
	switch {
	case at != p.moment && at != countsAt, p.ended:
		return false
	case !p.Class.Includes(c.kind.class().ops()), p.Op != "" && !strings.EqualFold(p.Op, c.method()):
		return false
	case p.Nth == 0:
		return at == p.moment && (p.Every || w.perMille(w.chance, p.Chance))
	case at == countsAt:
		p.counted++
		if p.counted == p.Nth {
			p.nth = c.id
		}
	}
	later := p.Idle > 0 && p.nth != 0 && c.id > p.nth
	return at == p.moment && (c.id == p.nth || later)
}

// fire begins a fault, unless it has begun.
func (w *World) fire(p *activeFault) {
	if p.firing >= 0 {
		return
	}
	p.firing = len(w.firings)
	w.firings = append(w.firings, Firing{p.Fault, w.now, never})
	w.mix(uint64(w.now) + uint64(p.index))
	if p.Nth > 0 {
		w.disarm(p)
		w.counters.Firings++
		w.tracef("fire %s", &p.Fault)
	}
	if p.onArrival != nil {
		w.store.active = append(w.store.active, p)
	}
	if p.onRequest != nil || p.onReply != nil {
		l := &w.nodes[p.Target].link
		l.active = append(l.active, p)
	}
	if p.apply != nil {
		p.apply(w, p, +1)
	}
	switch {
	case p.fired != nil:
		p.fired()
	case p.Span() == fault.Instant:
		w.endFault(p)
	case p.Nth > 0:
		p.end = w.scheduleFault(evFaultEnd, p, w.now+p.Duration)
	}
}

// endFault ends a fault, or keeps it from firing.
func (w *World) endFault(p *activeFault) {
	if p.ended {
		return
	}
	p.ended = true
	w.disarm(p)
	for _, ev := range []*event{p.start, p.end} {
		if ev != nil {
			w.queue.remove(ev)
			w.freeEvent(ev)
		}
	}
	if p.firing < 0 {
		return
	}
	w.mix(uint64(w.now) + uint64(p.index))
	w.firings[p.firing].Until = w.now
	if p.onArrival != nil {
		w.store.active = without(w.store.active, p)
	}
	if p.onRequest != nil || p.onReply != nil {
		l := &w.nodes[p.Target].link
		l.active = without(l.active, p)
	}
	if p.apply != nil && p.Span() != fault.Instant {
		p.apply(w, p, -1)
	}
	for _, ev := range p.held {
		if p.moment == fault.Sent {
			ev.node.link.request(ev)
		} else {
			ev.node.link.reply(ev)
		}
	}
}

// intercept lets the faults that have picked a message act on it, and reports whether one has taken it.
func (w *World) intercept(ev *event) bool {
	for c := ev.call; len(c.hits) > 0; {
		p := c.hits[0]
		c.hits = c.hits[1:]
		if p.onMessage(w, p, ev) {
			return true
		}
	}
	return false
}

// Firing is a fault that has fired, with the true times of its start and end.
type Firing struct {
	Fault     fault.Fault
	At, Until time.Duration
}

// Firings returns the faults that have fired so far, in order. One that has not ended is shown as ending now.
func (w *World) Firings() []Firing {
	firings := slices.Clone(w.firings)
	for i := range firings {
		firings[i].Until = min(firings[i].Until, w.now)
	}
	return firings
}
