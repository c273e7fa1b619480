package retell

// This file turns the actions of a candidate into the steps of a race.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// A writer has the state in which the steps of one plan are made.
type writer struct {
	*Draft
	plan
	steps []racefile.Step
	// from has, for each step, the action for which it stands.
	from []*action
	// threads has the thread of each turn so far, and locks the names of their locks in the order of first use.
	threads map[*turn]racefile.Thread
	locks   []string
	// length is about how long the steps take.
	length time.Duration
}

// write returns the candidate for p. ok is false if that is no race, or is too long.
func (d *Draft) write(p plan) (_ Candidate, ok bool) {
	if len(p.actions) > 3*maxSteps {
		return Candidate{}, false
	}
	w := &writer{Draft: d, plan: p, threads: map[*turn]racefile.Thread{}}
	for i, a := range p.actions {
		w.length += a.length
		switch a.kind {
		case calls:
			w.call(i)
		case returns:
			w.await(i)
		case injects:
			w.add(a, racefile.Step{Kind: racefile.Inject, Client: a.fault.Target, Fault: a.fault})
		case heals:
			w.heal(a)
		case sleeps:
			w.sleep(a, a.length)
		}
	}
	w.aim()
	text := w.text()
	_, err := racefile.Parse([]byte(text))
	return Candidate{text, w.length, p, d}, err == nil && len(w.steps) <= maxSteps
}

func (w *writer) add(a *action, s racefile.Step) {
	w.steps, w.from = append(w.steps, s), append(w.from, a)
}

// last returns the latest step, or an empty one.
func (w *writer) last() *racefile.Step {
	if len(w.steps) == 0 {
		return new(racefile.Step)
	}
	return &w.steps[len(w.steps)-1]
}

// call starts the call with index i. If its return comes next, await makes one step of the two.
func (w *writer) call(i int) {
	a := w.plan.actions[i]
	s := racefile.Step{Kind: racefile.Call, Verb: a.verb, Shared: a.shared, Start: a.verb != racefile.Check}
	if t := a.turn; a.verb == racefile.Acquire {
		w.threads[t] = w.freeThread(i)
		if !slices.Contains(w.locks, t.lock) {
			w.locks = append(w.locks, t.lock)
		}
		s.Lock = lockName(slices.Index(w.locks, t.lock))
		if t.try {
			s.Verb = racefile.Try
		}
	}
	s.Thread = w.threads[a.turn]
	w.add(a, s)
}

// freeThread returns the first thread that can make the acquire with index i.
func (w *writer) freeThread(i int) racefile.Thread {
	a := w.plan.actions[i]
	for thread := (racefile.Thread{Client: a.turn.client, Number: 1}); ; thread.Number++ {
		busy := false
		for t, its := range w.threads {
			busy = busy || its == thread && (t.over == 0 || t.over > a.at || w.goesOn(t, i) || w.returnsAfter(t, a.at))
		}
		if !busy {
			return thread
		}
	}
}

// goesOn reports whether the turn makes a call after the action with index i.
func (w *writer) goesOn(t *turn, i int) bool {
	return slices.ContainsFunc(w.plan.actions[i+1:], func(a *action) bool { return a.turn == t && a.kind == calls })
}

// returnsAfter reports whether the record has a return of the turn after the given time.
func (w *writer) returnsAfter(t *turn, at time.Duration) bool {
	return slices.ContainsFunc(w.Draft.actions, func(a *action) bool { return a.turn == t && a.at > at })
}

// await waits for the return with index i.
func (w *writer) await(i int) {
	a := w.plan.actions[i]
	t, last := a.turn, w.last()
	follows := last.Start && w.from[len(w.from)-1].turn == t
	waits := a.verb == racefile.Acquire && !t.try && !(follows && last.Verb == racefile.Cancel)
	atOnce := a.length < w.ttl/10
	switch doubtful := waits && w.wording != asMade && !w.goesOn(t, i) && w.mayBeWithheld(i); {
	case doubtful && follows && atOnce && t.granted && w.wording == asTry:
		last.Verb, last.Start = racefile.Try, false
	case doubtful:
		w.sleep(a, roundUp(a.length+a.length/8+w.ttl/8, w.ttl/4))
	case follows && (!waits || t.granted || a.overdue): // a whole acquire would be repeated after an error
		last.Start = false
		w.from[len(w.from)-1] = &action{at: w.from[len(w.from)-1].at, length: a.length, turn: t}
	case !waits && atOnce && last.Kind == racefile.End: // the end of a fault waits for such a call
	case i+1 < len(w.plan.actions) && w.plan.actions[i+1].turn == t && (t.granted || !waits): // and so does the next call
	default:
		w.add(a, racefile.Step{Kind: racefile.Call, Thread: w.threads[t], Verb: racefile.Await})
	}
}

// mayBeWithheld reports whether a correct lock may keep the acquire waiting that returns in the action with index i.
func (w *writer) mayBeWithheld(i int) bool {
	before, waiter := w.plan.actions[:i], w.plan.actions[i].turn
	kind := limits.MeasuredLeaseKind(w.profile, w.ttl)
	if w.run.Scenario.Probe == nil {
		kind = history.Renewed
	}
	// A lease that was only measured to be fixed may be one whose renewals are broken.
	if w.run.Params.Contract.Lease == history.Fixed && w.plan.actions[i].length > w.ttl/10 {
		return false // any other lease runs out
	}
	// rivals has the turns that may hold the lock. One that ended in an error may, because a corrected lock
	// may get over the fault.
	rivals := map[*turn]bool{}
	for _, a := range before {
		switch t := a.turn; {
		case a.kind == injects && a.fault.Impact() == fault.Kills && kind != history.Permanent:
			dropClient(rivals, a.fault.Target)
		case a.kind != calls:
		case a.verb == racefile.Close:
			dropClient(rivals, t.client)
		case a.verb == racefile.Acquire:
			rivals[t] = t != waiter && t.lock == waiter.lock && !(t.try && t.refused) && !(t.shared && waiter.shared)
		case a.verb == racefile.Release, a.verb == racefile.Cancel && a.of.verb == racefile.Acquire:
			delete(rivals, t)
		}
	}
	for _, a := range activeAfter(before) {
		switch f := a.fault; {
		case !f.Effect.Info().Blocks || f.Effect.Info().OnMessage():
		case f.Target == waiter.client || f.Target == fault.Store:
			return true
		case kind.Expires():
			dropClient(rivals, f.Target)
		}
	}
	for _, holds := range rivals {
		if holds {
			return true
		}
	}
	return false
}

func dropClient(turns map[*turn]bool, client int) {
	for t := range turns {
		if t.client == client {
			delete(turns, t)
		}
	}
}

// heal ends a fault. What has crashed or stopped comes back by itself, unless a later step heals it.
func (w *writer) heal(a *action) {
	i := slices.Index(w.from, a.of)
	if i == len(w.steps)-1 && a.of.fault.Span() == fault.Recovering {
		return
	}
	w.steps[i].Ended = true
	w.add(a, racefile.Step{Kind: racefile.End, Client: fault.Store, Ends: []int{i}})
}

// sleep lets the given time pass, in the previous step if that is a sleep.
func (w *writer) sleep(a *action, length time.Duration) {
	if last := w.last(); last.Kind == racefile.Sleep {
		last.Length.Fixed += length
		w.from[len(w.from)-1] = a
		return
	}
	w.add(a, racefile.Step{Kind: racefile.Sleep, Client: fault.Store, Length: racefile.Length{Fixed: length}})
}

// aim gives each fault at a request the trigger that picks the same request in the race. That is the request's
// class if it has one, because a fix often changes its name, and its number among those that the step sees.
func (w *writer) aim() {
	for i := range w.steps {
		f := &w.steps[i].Fault
		hit := w.requestHit(w.from[i])
		if hit < 0 || f.Repeats() {
			continue
		}
		switch q := w.run.Requests[hit]; {
		case q.Class == fault.Reads || q.Class == fault.Writes:
			f.Class, f.Op = q.Class, ""
		case q.Opaque:
			f.Class, f.Op = fault.AllRequests, ""
		default:
			f.Class, f.Op = fault.AllRequests, q.Op
		}
		j, chained := racefile.WatchFrom(w.steps, i)
		since, first := w.from[j].at, 0
		switch {
		case chained:
			since, first = 0, w.requestHit(w.from[j])+1
		case j == i && i > 0:
			since = w.from[i-1].at
			if w.from[i-1].kind == calls {
				since += w.from[i-1].length
			}
		}
		f.Nth = 1
		for _, q := range w.run.Requests[min(first, hit):hit] {
			if q.Sent >= since && counts(*f, q) {
				f.Nth++
			}
		}
	}
}

// counts reports whether q is among the requests from which the trigger of f picks.
func counts(f fault.Fault, q wire.Request) bool {
	return q.Client == f.Target && !q.Background && !q.Pushed && f.Class.Includes(q.Class) && (f.Op == "" || f.Op == q.Op)
}

// requestHit returns the index of the request at which the fault of a fired, or -1.
func (w *writer) requestHit(a *action) int {
	hit, distance := -1, history.Forever
	if a.kind != injects || !a.fault.AtRequest() {
		return hit
	}
	for i, q := range w.run.Requests {
		if d := (q.Sent - a.at).Abs(); q.Client == a.fault.Target && q.Fault == a.fault.Effect && d < distance {
			hit, distance = i, d
		}
	}
	return hit
}
