package race

// This file plays the steps that begin and end faults.

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// An injection is the state of the fault of one step. It is armed, then fires, and then ends.
type injection struct {
	fault.Fault
	armedAt, firedAt time.Duration
	fired, ended     bool
	// end ends the fault, and err says why it could not be injected. One is set soon after it is armed.
	end func() error
	err error
}

// hits reports whether the fault is aimed at the client, or at all clients.
func (in *injection) hits(client int) bool { return in.Target == client || in.Target == fault.Store }

// holdsUp reports whether the fault, which has fired, still blocks the client or one of its messages.
func (in *injection) holdsUp(client int) bool {
	return in.hits(client) && !in.ended && (in.Effect.Info().Blocks || in.Impact() == fault.Kills)
}

// watchers returns the steps for which racefile.WatchFrom gives j and chained.
func (p *player) watchers(j int, chained bool) (all []int) {
	for i := j; i < len(p.race.Steps); i++ {
		if p.race.Steps[i].AtRequest() {
			if from, c := racefile.WatchFrom(p.race.Steps, i); from == j && c == chained {
				all = append(all, i)
			}
		}
	}
	return all
}

// armDue arms the faults that begin to look for their requests before the step with index j.
func (p *player) armDue(j int) error {
	for _, i := range p.watchers(j, false) {
		if err := p.warmUp(p.race.Steps[i].Client); err != nil {
			return err
		}
		p.arm(i)
	}
	return nil
}

// arm injects the fault of the step with index i. It may be called while another fault fires.
func (p *player) arm(i int) {
	in := &p.faults[i]
	f := p.race.Steps[i].FaultIn(p.scenario.TTL.D())
	p.update(func() {
		in.Fault, in.armedAt = f, p.Now()
		p.armed = append(p.armed, i)
	})
	end, err := p.Inject(f, func() {
		for _, next := range p.watchers(i, true) {
			p.arm(next)
		}
		p.update(func() { in.fired, in.firedAt = true, p.Now() })
	})
	p.update(func() { in.end, in.err = end, err })
}

// update calls change, which changes p.faults, and wakes the player.
func (p *player) update(change func()) {
	p.mu.Lock()
	change()
	p.mu.Unlock()
	p.Notify()
}

// state returns the state of the fault of the step with index i.
func (p *player) state(i int) injection {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.faults[i]
}

// anyFault reports whether the predicate is true of a fault that has fired.
func (p *player) anyFault(is func(*injection) bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.armed, func(i int) bool { return p.faults[i].fired && is(&p.faults[i]) })
}

// wasHit reports whether a fault has hit the client.
func (p *player) wasHit(client int) bool {
	return p.anyFault(func(in *injection) bool { return in.hits(client) })
}

// isHeldUp reports whether a fault now keeps the client, or one of its calls, from making progress.
func (p *player) isHeldUp(client int) bool {
	return p.anyFault(func(in *injection) bool { return in.holdsUp(client) })
}

// isWatched reports whether a fault is waiting for a request of the client.
func (p *player) isWatched(client int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.armed, func(i int) bool { return !p.faults[i].fired && p.faults[i].hits(client) })
}

// inject plays the step with index i, which is of the kind racefile.Inject. It waits until the fault has fired.
func (p *player) inject(i int) error {
	s := p.race.Steps[i]
	if !s.AtRequest() {
		p.arm(i)
	}
	// The request may be that of a waiter, which first has to see another client's lease expire.
	p.await(timing.Beyond(p.LivenessTimeout(limits.NoFault)), func() bool {
		in := p.state(i)
		return (in.fired || s.Optional) && in.end != nil || in.err != nil
	})
	switch in := p.state(i); {
	case in.err != nil:
		return p.impossible(s, in.err)
	case !in.fired && !s.Optional:
		return p.missed(in)
	case in.Span() == fault.Recovering && !s.Ended:
		// What has crashed or stopped comes back at once, unless the file says when.
		return p.endFault(i)
	}
	return nil
}

// impossible returns the error of a step whose fault cannot be injected.
func (p *player) impossible(s racefile.Step, why error) error {
	return fmt.Errorf("%s cannot be played with %s on %s: %w", s, p.scenario.Subject, p.scenario.Backend, why)
}

// missed says why a fault has not fired.
func (p *player) missed(in injection) unreached {
	log := p.Log(p.began)
	if i := slices.IndexFunc(log, func(q wire.Request) bool { return q.Declined == in.Effect }); i >= 0 {
		return unreached(fmt.Sprintf("the server's protocol has no %s at %s", in.Effect, log[i].Op))
	}
	why := "no such request came; " + p.traffic(in.Target, in.armedAt)
	names := []string{"read", "write", "request"}
	for _, q := range p.Requests(in.Target, p.began) {
		names = append(names, q.Op)
	}
	if near := fault.Nearest(in.Op, names); near != "" && near != in.Op {
		why = fmt.Sprintf("did you mean %q? %s", near, why)
	}
	earlier := slices.DeleteFunc(log, func(q wire.Request) bool { return q.Sent >= in.armedAt })
	if before := executor.CountOps(earlier, in.Target); before != executor.CountOps(nil, 0) {
		why += ", and in earlier steps " + before
	}
	named := func(q wire.Request) bool { return q.Client == in.Target && strings.EqualFold(q.Op, in.Op) }
	if idle := len(p.Requests(in.Target, in.armedAt)) == 0; in.Target >= 0 && (idle || slices.ContainsFunc(earlier, named)) {
		why += fmt.Sprintf("; to catch a request of a call, begin that in the line before, as in %q",
			racefile.ClientName(in.Target)+" start acquire")
	}
	return unreached(why)
}

// end plays a step of the kind racefile.End. It waits a moment until the messages that were held have arrived,
// and their clients have reacted, so that the next step sees the effect.
func (p *player) end(s racefile.Step) error {
	for _, i := range s.Ends {
		in := p.state(i)
		before := p.underWay(in)
		if err := p.endFault(i); err != nil {
			return err
		}
		// The wait is in vain if the message is behind another one, or its receiver has gone.
		p.await(p.brief(), func() bool { return before == 0 || p.underWay(in) < before })
	}
	p.await(p.brief(), func() bool { return !slices.ContainsFunc(p.all, p.isMoving) })
	// Ask at once. A library may call its lease valid after a pause, but only until its next renewal fails.
	p.askAll()
	return nil
}

// underWay counts the messages that faults like in have delayed, and that have not had their effect yet.
func (p *player) underWay(in injection) (n int) {
	for _, q := range p.Log(in.armedAt) {
		waits := q.Fault == fault.DelayRequest && q.Replied == 0 || q.Fault == fault.DelayReply && q.Answered == 0
		if in.fired && waits && q.Fault == in.Effect && q.Client == in.Target {
			n++
		}
	}
	return n
}

// endFault ends the fault of the step with index i, unless it has ended or was never armed.
func (p *player) endFault(i int) error {
	in := p.state(i)
	if in.ended || in.end == nil {
		return nil
	}
	p.update(func() { p.faults[i].ended = true })
	if in.fired && in.Impact() == fault.Kills {
		p.cold[in.Target] = true
	}
	return in.end()
}

// endLosses ends each fault that has lost one message, once its client has reached the server again. Until
// then the connection must stay silent, and ending the fault could reset it.
func (p *player) endLosses() {
	p.mu.Lock()
	armed := p.armed // it only grows
	p.mu.Unlock()
	for _, i := range armed {
		s := &p.race.Steps[i]
		loses := s.Fault.Effect == fault.LoseRequest || s.Fault.Effect == fault.LoseReply
		if !loses || s.Fault.Every {
			continue
		}
		answered := func(q wire.Request) bool { return q.Fault == "" && q.Answered > 0 }
		if in := p.state(i); in.fired && !in.ended && slices.ContainsFunc(p.Requests(s.Client, in.firedAt), answered) {
			_ = p.endFault(i) // only a fault of a process or of the server can fail to end
		}
	}
}

// endAll ends the faults that are left, so that no process stays paused and no server down.
func (p *player) endAll() (err error) {
	for i := range p.race.Steps {
		err = errors.Join(err, p.endFault(i))
	}
	return err
}

// warmUp lets a client that has restarted connect, so that no step takes those requests for the ones that it
// waits for. It does nothing while a fault would keep the client from connecting.
func (p *player) warmUp(client int) error {
	if !p.cold[client] || p.isHeldUp(client) || p.isWatched(client) {
		return nil
	}
	delete(p.cold, client)
	return p.WarmUp(0, client)
}
