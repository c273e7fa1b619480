package leader

// This file has the probes in which the leader gets SIGTERM, as in a deploy. The signal comes at the two worst
// moments: in the middle of the work, and while a renewal is in flight.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// shutdownProbes returns the probes in which SIGTERM comes while the given request, or its reply, is on its way.
func shutdownProbes(work history.Work, renewal fault.Trigger) []script.Probe {
	probes := slices.Concat(lateReplyProbes(work, Leader, renewal), lateReplyProbes(work, Leader, renewal))
	for i := range probes {
		probes[i].Fault.Effect, probes[i].Reaction = []fault.Effect{fault.DelayReply, fault.DelayRequest}[i], replica.Terminated
	}
	return probes
}

// signalsInFlight reports whether p is one of shutdownProbes.
func signalsInFlight(p script.Probe) bool {
	return p.Reaction == replica.Terminated && p.Fault.AtRequest()
}

// playShutdown is the script of a probe in which the leader gets SIGTERM.
func (g *group) playShutdown() {
	victim := g.Replicas()[script.Victim]
	g.shutDown(g.lineUp(victim, g.Replicas()[script.Contender]))
	g.watch(victim)
}

// shutDown sends the leader SIGTERM, and waits for its exit and for a successor. If it is to come in the middle of the
// work, a rival's request for the lock is held back, and arrives just after the leader may have released the lock.
// That shows any work after a release, however rarely the standbys ask.
func (g *group) shutDown(standbys []*replica.Replica) {
	victim, observer := g.Replicas()[script.Victim], g.Replicas()[script.Observer]
	signal, inFlight := fault.Fault{Effect: fault.Terminate, Target: script.Victim}, signalsInFlight(*g.probe)
	g.WaitBySeed(g.lease)
	var admit func()
	if inFlight {
		admit = g.Arm(g.probe.Fault)
		g.Until(g.WorkLimit()+g.probe.Profile.RenewEvery.D(), g.Fired)
	} else {
		// The rival is to ask shortly before a piece of work begins, because a request that is held back for long times out.
		began := g.awaitOpening()
		period := max(1, g.awaitOpening()-began)
		g.Wait(period - (g.probe.Profile.Work.Startup.D()+limits.StepSlack)%period)
		admit = g.startRival()
		g.Until(g.StartLimit(), func() bool { return observer.Status().Asked > 0 })
		g.awaitOpening()
	}
	if !victim.Runs() || g.lostLead(victim, append(standbys, observer)) || inFlight && !g.Fired() {
		g.SetFired(false)
		admit()
		return
	}
	victim.KeepDown()
	defer g.Restart(victim)
	succeeded, signaled := g.Progressed(append(standbys, observer)...), g.Now()
	g.Arm(signal)()
	if inFlight {
		g.Wait(limits.StepSlack) // for the signal's handler
	} else {
		g.awaitLastWord(signaled)
	}
	admit()
	if inFlight && g.rival == nil {
		observer.Start() // a new process asks at once
	}
	if g.Until(g.takeoverLimit(), succeeded) {
		g.Wait(timing.SuccessorWork(g.lease))
	}
	g.awaitExit(victim)
}

// noteOpening keeps g.opened up to date, given each event of the replicas.
func (g *group) noteOpening(e history.Event) {
	if e.Op == history.OpWork && e.Client == script.Victim {
		if g.opening == "" || g.opening == kindOfWork(e) {
			g.opening = kindOfWork(e)
			g.opened.Store(e.At)
		}
	}
}

// awaitOpening waits for the victim's next unit of work of the kind with which it began, such as "begin" but not
// "end", and returns the time. It gives up after a few units, because the first may have been one of a kind.
func (g *group) awaitOpening() time.Duration {
	since := int64(g.Now())
	g.Until(replica.FirstUnits*g.probe.Profile.Work.Every.D(), func() bool { return g.opened.Load() > since })
	return g.Now()
}

// awaitLastWord waits briefly until the victim has exited, or has had the reply to a request unlike any that it sent
// before the signal, and has sent no further one.
func (g *group) awaitLastWord(signaled time.Duration) {
	victim := g.Replicas()[script.Victim]
	for g.Now() < signaled+timing.BriefFault(g.lease) && victim.Runs() && g.Driver().Sleep(timing.RivalMargin/2) {
		sent := g.Driver().Requests(script.Victim, 0)
		if q, ok := g.lastWord(sent, signaled); ok && q.Answered > 0 && g.Now() > q.Answered+timing.RivalMargin {
			return
		}
	}
}

// lastWord returns the last of the lock's requests among those of one replica, if it came after the signal. It must
// differ from each earlier one, or have another reply, or else it is only a renewal.
func (g *group) lastWord(sent []wire.Request, signaled time.Duration) (last wire.Request, ok bool) {
	sent = slices.DeleteFunc(sent, func(q wire.Request) bool { return !g.requests.IsLockRequest(q) })
	if len(sent) > 0 {
		last = sent[len(sent)-1]
	}
	return last, last.Sent > signaled && !slices.ContainsFunc(sent, func(q wire.Request) bool {
		alike := replica.WithoutNumbers(q.Text) == replica.WithoutNumbers(last.Text)
		return q.Sent < signaled && alike && isDeclined(q) == isDeclined(last)
	})
}

// markRefusedRelease sets Refused on the last request of the victim's process after SIGTERM, if the server turned it down.
func (g *group) markRefusedRelease(r *executor.Result) {
	i := slices.IndexFunc(r.History, func(e history.Event) bool { return e.Op == history.OpFault && e.Fault.Effect == fault.Terminate })
	if i < 0 {
		return
	}
	signal := r.History[i]
	sent := slices.DeleteFunc(slices.Clone(r.Requests), func(q wire.Request) bool {
		return q.Client != signal.Client || processAt(r.History, q.Client, int64(q.Sent)).started > signal.At
	})
	if q, ok := g.lastWord(sent, signal.Time()); ok && isDeclined(q) && q.Fault == "" {
		for i, e := range r.History {
			r.History[i].Refused = e.Op == history.OpRequest && e.Client == q.Client && e.Time() == q.Delivered
		}
	}
}
