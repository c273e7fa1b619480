package race

// This file plays the steps in which a client calls the lock.

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// A thread has the calls of one caller.
type thread struct {
	// acquires are its acquires, in the order in which they began.
	acquires []*executor.Acquisition
	// last is its latest call.
	last call
}

// A call is an acquire, or a call on the lease of that acquire.
type call struct {
	*executor.Acquisition
	verb  racefile.Verb
	began time.Duration
}

// leaseCalls has the operation of each call on a lease.
var leaseCalls = map[racefile.Verb]history.Op{
	racefile.Release: history.OpRelease, racefile.Renew: history.OpExtend, racefile.Check: history.OpAsk,
	racefile.Reenter: history.OpReenter, racefile.Leave: history.OpLeave, racefile.Downgrade: history.OpDowngrade,
	racefile.Close: history.OpClose,
}

// call plays a step of the kind racefile.Call.
func (p *player) call(s racefile.Step) error {
	if p.threads[s.Thread] == nil {
		p.threads[s.Thread] = new(thread)
	}
	t := p.threads[s.Thread]
	switch s.Verb {
	case racefile.Await:
	case racefile.Cancel:
		t.last.Interrupt()
	default:
		if err := p.begin(t, s); err != nil {
			return err
		}
	}
	if s.Start {
		// The call may be waiting for a request of its own library that is held, so this may be in vain.
		p.await(timing.Overtake(p.Lease), func() bool { return !p.isMoving(t.last.Acquisition) })
		return nil
	}
	// Whoever waits for the lock asks again after an error, unless that error is what the step is about.
	insists := t.last.verb == racefile.Acquire && s.Verb == racefile.Acquire && s.Expected != racefile.Failed
	if insists {
		t.last.Persist(true)
	}
	err := p.finish(t.last)
	if s.Expected == racefile.Granted && err != nil && p.Err() == nil {
		p.expect(s, "no result in time")
	}
	if err != nil {
		return err
	}
	if t.last.verb == racefile.Renew && !t.last.Status().Renewable {
		return unreached("this lock has no call that renews a lease")
	}
	p.expect(s, t.last.result())
	p.sleep(instant)
	return nil
}

// begin begins the call of s, once the previous call of its thread has returned.
func (p *player) begin(t *thread, s racefile.Step) error {
	if t.last.Acquisition != nil {
		if err := p.finish(t.last); err != nil {
			return err
		}
	}
	if what := p.lacks(s); what != "" {
		return unreached("this lock declares no " + what)
	}
	if err := p.warmUp(s.Client); err != nil {
		return err
	}
	t.last = call{verb: s.Verb, began: p.Now()}
	if s.Verb.Acquires() {
		t.last.Acquisition = p.Start(s.Client, p.lock(s.Lock), subject.Options{Try: s.Verb == racefile.Try, Shared: s.Shared})
		t.acquires = append(t.acquires, t.last.Acquisition)
		p.all, p.recent = append(p.all, t.last.Acquisition), append(p.recent, t.last.Acquisition)
		return nil
	}
	for _, a := range slices.Backward(t.acquires) {
		t.last.Acquisition = a
		switch state := a.Status(); {
		case state.Unreleased && s.Verb == racefile.Release:
			a.Call(history.OpRepeat)
		case state.State != executor.Holding:
			continue
		case s.Verb == racefile.Close && !state.Closable:
			return unreached("this lock has no call that closes a client")
		case s.Verb == racefile.Leave && !state.Reentered:
			return unreached(s.Thread.String() + " has not reentered the lock")
		case s.Shared:
			a.ReenterShared()
		default:
			a.Call(leaseCalls[s.Verb])
		}
		return nil
	}
	return unreached(s.Thread.String() + " has no lease")
}

// lacks names the feature that the call of s needs, if the lock does not have it. To make the call all the
// same would get the lock blamed for the result.
func (p *player) lacks(s racefile.Step) string {
	switch {
	case s.Shared && !p.subject.SharedMode:
		return "shared mode"
	case s.Verb == racefile.Reenter && s.Shared && !p.subject.ReadInWrite:
		return "read lock inside a write lock"
	case s.Verb == racefile.Reenter && !s.Shared && !p.subject.Reentrant:
		return "reentry"
	case s.Verb == racefile.Downgrade && !p.subject.Downgrades:
		return "downgrade"
	}
	return ""
}

// lock returns the name in the store of the lock that the file calls name.
func (p *player) lock(name string) string {
	if p.locks[name] == "" {
		p.locks[name] = p.NewLock()
		p.inUse = append(p.inUse, p.locks[name])
	}
	return p.locks[name]
}

// finish waits until k has returned. It waits longer than the checker lets a correct lock take, so that a lock
// that is stuck gives a violation.
func (p *player) finish(k call) error {
	client := k.Status().Client
	scope := limits.NoFault
	switch {
	case p.wasHit(client):
		scope = limits.ThisClient
	case p.anyFault(func(*injection) bool { return true }):
		scope = limits.OtherClient
	}
	limit := p.CallLimit(scope)
	if k.verb == racefile.Acquire {
		limit = p.LivenessTimeout(scope)
	}
	from := p.Now()
	if p.await(timing.Beyond(limit), k.returned) {
		return nil
	}
	why := fmt.Sprintf("the %s of %s had not returned after %s", k.verb, racefile.ClientName(client), humanize.Duration(p.Now()-from))
	if i := slices.IndexFunc(p.all, func(a *executor.Acquisition) bool { return a != k.Acquisition && a.Valid() }); i >= 0 {
		holder := p.all[i].Status().Client
		why += ", and " + racefile.ClientName(holder) + " still had its lease; " + p.traffic(holder, from)
		if p.isHeldUp(holder) {
			why += fmt.Sprintf("; to keep it from renewing, write %q", "hold "+racefile.ClientName(holder)+" every write")
		}
	}
	if p.isHeldUp(client) {
		why += fmt.Sprintf("; to go on while a call is held up, write %q", fmt.Sprint(racefile.ClientName(client), " start ", k.verb))
	}
	return unreached(why + "; " + p.traffic(client, k.began))
}

// returned reports whether the call is over.
func (k call) returned() bool {
	return !k.Status().Busy && (k.verb != racefile.Check || !k.Asked())
}

// result returns how the call has ended.
func (k call) result() racefile.Result {
	err := k.Err()
	switch {
	case k.verb == racefile.Check && k.Valid():
		return racefile.Valid
	case k.verb == racefile.Check:
		return racefile.Lost
	case k.verb.Acquires() && k.Granted():
		return racefile.Granted
	case k.verb.Acquires() && errors.Is(err, lock.ErrHeld):
		return racefile.Refused
	case k.verb.Acquires():
		return racefile.Failed
	case err == nil:
		return racefile.OK
	case errors.Is(err, lock.ErrLost):
		return racefile.Lost
	}
	return racefile.Failed
}

// expect records the result of a step that expects one.
func (p *player) expect(s racefile.Step, got racefile.Result) {
	if s.Expected == "" {
		return
	}
	e := history.Event{Op: history.OpExpect, Phase: history.OK, Client: s.Client, Detail: s.String() + " gives " + string(got)}
	if got != s.Expected {
		e.Phase = history.Fail
	}
	p.Note(e)
}

// isStopped reports whether a fault stops the call of a that is in progress. That is a fault of its whole client,
// or one that has hit a request since the call began. An earlier request is no reason for the call to wait.
func (p *player) isStopped(a *executor.Acquisition) bool {
	client := a.Status().Client
	began := p.began
	for _, t := range p.threads {
		if t.last.Acquisition == a {
			began = t.last.began
		}
	}
	hit := slices.ContainsFunc(p.Requests(client, began), func(q wire.Request) bool { return q.Fault != "" && q.Answered == 0 })
	return p.anyFault(func(in *injection) bool { return in.holdsUp(client) && (hit || !in.Effect.Info().OnMessage()) })
}

// isMoving reports whether a call of a is in progress and may soon get further. It cannot if a fault stops
// it, or if it has settled down to wait for the lock: it polls, or is quiet after a request.
func (p *player) isMoving(a *executor.Acquisition) bool {
	s := a.Status()
	switch {
	case !s.Busy || p.isStopped(a):
		return false
	case s.State != executor.Waiting || s.Asked == 0:
		return true
	}
	// Only a lock that someone else has makes an acquire wait.
	taken := slices.ContainsFunc(p.all, func(b *executor.Acquisition) bool {
		return b != a && b.Status().Lock == s.Lock && b.Status().State == executor.Holding
	})
	sent := slices.DeleteFunc(p.Requests(s.Client, s.Asked), func(q wire.Request) bool { return q.Answered == 0 })
	return !taken || len(sent) == 0 || p.Now()-sent[0].Answered < timing.QuietAfterFault(p.Lease)
}

// traffic says which requests a client has sent since the given time.
func (p *player) traffic(client int, since time.Duration) string {
	who := "the clients"
	if client >= 0 {
		who = racefile.ClientName(client)
	}
	return who + " sent " + executor.CountOps(p.Log(since), client)
}
