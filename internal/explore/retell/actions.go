package retell

// This file reads from a history what the generator did: its calls, and its faults.

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A turn is an acquire, with the later calls on its lease.
type turn struct {
	client      int
	lock        string
	shared, try bool
	// granted and refused say how the acquire ended. Neither is set after an error.
	granted, refused bool
	// over is when the acquire failed, or the lease was given up. It is 0 if neither has happened.
	over time.Duration
	// cited is set if the symptom cites an event of the turn, and hit if a fault of its client began during it.
	cited, hit bool
	// pending is the call in progress while the history is read, or nil.
	pending *action
}

// An actionKind says what an action is.
type actionKind int

const (
	calls   actionKind = iota // a call begins, or is canceled
	returns                   // a call returns, or is overdue at the end
	injects                   // a fault fires
	heals                     // a fault ends
	sleeps                    // time passes
)

// An action is something that a race can do or wait for.
type action struct {
	kind actionKind
	at   time.Duration
	// turn, verb and shared describe a call or its return.
	turn   *turn
	verb   racefile.Verb
	shared bool
	// of is the call that returns, or the fault that ends.
	of *action
	// overdue is set for the return of a call that has not come.
	overdue bool
	// fault is the fault that fires, and during the name of the call whose request it hits.
	fault  fault.Fault
	during string
	// length is that of a sleep. For a return, it is the time since the previous action of a candidate.
	length time.Duration
}

// A reader has the state of readActions.
type reader struct {
	*Draft
	turns []*turn
	// byProcess has the latest turn of each process, and byGrant the turn of each grant.
	byProcess map[int]*turn
	byGrant   map[int64]*turn
	// active has the faults that have not ended.
	active []*action
}

// readActions sets d.actions. added has events of faults that the history lacks, in the order of their times.
func (d *Draft) readActions(added []history.Event) {
	r := reader{Draft: d, byProcess: map[int]*turn{}, byGrant: map[int64]*turn{}}
	for i, e := range d.run.History {
		if e.Time() > d.end {
			break
		}
		for ; len(added) > 0 && added[0].At <= e.At; added = added[1:] {
			r.readFault(added[0])
		}
		if t := r.read(e); t != nil && slices.Contains(d.symptom.Events, i) {
			t.cited = true
		}
	}
	for _, t := range r.turns {
		if t.pending != nil && t.cited && d.isLiveness() {
			r.returned(t, d.end).overdue = true
		}
	}
	d.joinTries()
}

// leaseVerbs has the verb of each call on a lease.
var leaseVerbs = map[history.Op]racefile.Verb{
	history.OpRelease: racefile.Release, history.OpRepeat: racefile.Release, history.OpExtend: racefile.Renew,
	history.OpReenter: racefile.Reenter, history.OpLeave: racefile.Leave, history.OpDowngrade: racefile.Downgrade,
}

// read adds the actions of e, and returns the turn to which e belongs, if any.
func (r *reader) read(e history.Event) *turn {
	t := r.byGrant[e.Grant]
	switch e.Op {
	case history.OpFault:
		r.readFault(e)
		return nil
	case history.OpCrash:
		r.readCrash(e)
		return t
	case history.OpAcquire:
		return r.readAcquire(e)
	case history.OpGiveUp, history.OpCancel:
		t = cmp.Or(t, r.byProcess[e.Process])
		if t != nil && t.pending != nil && r.calling(e.Client, racefile.Close) == nil {
			r.add(&action{kind: calls, at: e.Time(), turn: t, verb: racefile.Cancel, of: t.pending})
		}
		return t
	case history.OpClose:
		return r.readClose(e)
	case history.OpAsk:
		// The player asks holders by itself, so only the answer that was wrong needs a step.
		if t != nil && t.pending == nil && e.Time() == r.symptom.At && r.symptom.Property != verdict.MutualExclusion {
			r.add(&action{kind: calls, at: e.Time(), turn: t, verb: racefile.Check})
		}
		return t
	}
	verb := leaseVerbs[e.Op]
	// A close or a downgrade is also recorded as a release.
	switch {
	case t == nil || verb == "":
	case e.Phase == history.Invoke && t.pending == nil && r.calling(e.Client, racefile.Close) == nil:
		r.call(t, verb, e)
	case e.Phase != history.Invoke && t.pending != nil && t.pending.verb == verb:
		r.returned(t, e.Time())
	}
	if t != nil && verb == racefile.Release && (t.pending == nil || t.pending.verb != racefile.Downgrade) {
		t.over = e.Time()
	}
	return t
}

// readAcquire is read for an event of an acquire.
func (r *reader) readAcquire(e history.Event) *turn {
	t := r.byProcess[e.Process]
	if e.Phase == history.Invoke {
		switch downgrading := r.calling(e.Client, racefile.Downgrade); {
		case downgrading != nil && e.Try && e.Mode == history.Shared:
			t = downgrading
		case t != nil && t.refused && !t.try && r.run.Scenario.Probe != nil:
			// A probe's client asks again by itself if the library gives up waiting, and so does that of a race.
			i := slices.IndexFunc(r.actions, func(a *action) bool { return a.turn == t && a.kind == returns })
			t.pending, t.refused, t.over = r.actions[i].of, false, 0
			r.actions = slices.Delete(r.actions, i, i+1)
		default:
			t = &turn{client: e.Client, lock: e.Lock, shared: e.Mode == history.Shared, try: e.Try}
			r.turns = append(r.turns, t)
			r.call(t, racefile.Acquire, e)
		}
		r.byProcess[e.Process] = t
		return t
	}
	if t == nil || t.pending == nil {
		return t
	}
	if e.Phase == history.OK {
		r.byGrant[e.Grant] = t
	}
	if t.pending.verb == racefile.Acquire {
		t.granted, t.refused = e.Phase == history.OK, e.Held
		if !t.granted {
			t.over = e.Time()
		}
		r.returned(t, e.Time())
	}
	return t
}

// readClose is read for an event of a close. A race makes that call in a thread that has a lease.
func (r *reader) readClose(e history.Event) *turn {
	t := r.calling(e.Client, racefile.Close)
	if e.Phase != history.Invoke && t != nil {
		r.returned(t, e.Time())
	}
	holds := func(t *turn) bool { return t.client == e.Client && t.granted && t.over == 0 && t.pending == nil }
	if i := slices.IndexFunc(r.turns, holds); e.Phase == history.Invoke && i >= 0 {
		t = r.turns[i]
		r.call(t, racefile.Close, e)
	}
	return t
}

// readFault adds the beginning or the end of a fault.
func (r *reader) readFault(e history.Event) {
	if e.Phase != history.Invoke {
		if i := slices.IndexFunc(r.active, func(a *action) bool { return a.fault == *e.Fault }); i >= 0 {
			r.add(&action{kind: heals, at: e.Time(), of: r.active[i]})
			r.active = slices.Delete(r.active, i, i+1)
		}
		return
	}
	a := r.add(&action{kind: injects, at: e.Time(), fault: *e.Fault, during: "request"})
	if !a.fault.EndsAtOnce() {
		r.active = append(r.active, a)
	}
	inCall := false
	for _, t := range r.turns {
		if a.fault.Target != t.client && a.fault.Target != fault.Store || t.over != 0 && t.pending == nil {
			continue
		}
		t.hit = true
		switch {
		case t.pending != nil && t.pending.verb != racefile.Renew:
			a.during, inCall = string(t.pending.verb), true
		case !inCall:
			a.during = "renewal"
		}
	}
}

// readCrash ends the turns of a client that has crashed.
func (r *reader) readCrash(e history.Event) {
	// The fault's own event may come just after this one.
	injected := slices.ContainsFunc(r.run.History, func(o history.Event) bool {
		return o.Op == history.OpFault && o.Client == e.Client && o.Fault.Impact() == fault.Kills && (o.Time()-e.Time()).Abs() < r.ttl/4
	})
	if !injected {
		r.add(&action{kind: injects, at: e.Time(), fault: fault.Fault{Effect: fault.Crash, Target: e.Client}})
	}
	for _, t := range r.turns {
		if t.client == e.Client && (t.over == 0 || t.pending != nil) {
			t.hit, t.over, t.pending = true, e.Time(), nil
		}
	}
}

// calling returns a turn of the client that has a call with the given verb in progress, or nil.
func (r *reader) calling(client int, verb racefile.Verb) *turn {
	for _, t := range slices.Backward(r.turns) {
		if t.client == client && t.pending != nil && t.pending.verb == verb {
			return t
		}
	}
	return nil
}

func (r *reader) add(a *action) *action {
	r.actions = append(r.actions, a)
	return a
}

// call adds the call that e invokes.
func (r *reader) call(t *turn, verb racefile.Verb, e history.Event) {
	shared := e.Mode == history.Shared && (verb == racefile.Acquire || verb == racefile.Reenter)
	t.pending = r.add(&action{kind: calls, at: e.Time(), turn: t, verb: verb, shared: shared})
}

// returned adds the return of the pending call of t.
func (r *reader) returned(t *turn, at time.Duration) *action {
	a := r.add(&action{kind: returns, at: at, turn: t, verb: t.pending.verb, of: t.pending})
	t.pending = nil
	return a
}

// joinTries shortens each series of tries that one client makes in quick succession. If the last is granted, or
// the lock is stuck, the series becomes one acquire that waits. Otherwise its first and its last try remain.
func (d *Draft) joinTries() {
	// isTry reports whether the actions i and i+1 are a whole try of the client.
	isTry := func(i, client int) bool {
		a := d.actions[i:]
		return len(a) > 1 && a[0].verb == racefile.Acquire && a[1].of == a[0] && a[1].kind == returns &&
			a[0].turn.try && a[0].turn.client == client
	}
	for i := 0; i < len(d.actions); i++ {
		first := d.actions[i]
		if first.turn == nil || !isTry(i, first.turn.client) {
			continue
		}
		last := i
		for !d.actions[last].turn.granted && isTry(last+2, first.turn.client) && d.actions[last+2].at-d.actions[last+1].at < d.ttl/8 {
			last += 2
		}
		switch final := d.actions[last]; {
		case last-i < 4:
		case final.turn.granted && !d.isLiveness(), !final.turn.granted && d.symptom.Kind == verdict.Stuck:
			final.at, final.turn.try, final.turn.cited = first.at, false, true
			d.actions[last+1].overdue = !final.turn.granted
			d.actions = slices.Delete(d.actions, i, last)
		default:
			d.actions = slices.Delete(d.actions, i+2, last)
		}
	}
}
