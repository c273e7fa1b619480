package leader

// This file follows leads. A lead is work after the time at which a lease seems to have ended. Of an
// ordinary record we only guess which requests renew and release it, so a lead proves nothing. And a
// standby that rarely asks for the lock may miss the moment. So the probe is played again, with a
// rival: a new replica that asks for the lock just when the lease seems to end.
//
//	the rival    the former leader        the history then shows
//	is refused                            nothing; the guess was wrong
//	works        works too                an overlap, which is a violation
//	works        stops, or is fenced off  an ordinary takeover

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// A lead says that a replica worked after the apparent end of its lease, while no other replica did.
type lead struct {
	client int
	// end is when the lease seemed to end, and last is the time of the last unit of work after that.
	end, last time.Duration
	// released reports that a release ended the lease, which did not expire.
	released bool
}

// findLead returns the first lead in the run r, or nil. In a probe with a fault, it ignores the leases
// that ended before that fault, because they are for the probes without one to follow.
func findLead(r *executor.Result) *lead {
	var leads []lead
	renewal := map[int]*history.Event{} // by client: the last request that may have renewed or released the lock
	armed := !r.Scenario.Probe.HasFault()
	for i := range r.History {
		switch e := &r.History[i]; {
		case e.Op == history.OpFault:
			armed = armed || e.Fault.Effect == r.Scenario.Probe.Fault.Effect
		case e.Op == history.OpStart:
			delete(renewal, e.Client)
		case mayRenewOrRelease(e):
			renewal[e.Client] = e
		case e.Op == history.OpWork && armed && e.Client != script.Observer && renewal[e.Client] != nil:
			q := renewal[e.Client]
			if end, ok := limits.LeaseEnd(&r.Params, q); ok && e.Time() > end+limits.WorkSlack {
				leads = slices.DeleteFunc(leads, func(l lead) bool { return l.client == e.Client && l.end == end })
				leads = append(leads, lead{client: e.Client, end: end, last: e.Time(), released: q.Op == history.OpClaim})
			}
		}
	}
	// If another replica has worked meanwhile, the checker needs no further rival.
	leads = slices.DeleteFunc(leads, func(l lead) bool {
		return slices.ContainsFunc(r.History, func(e history.Event) bool {
			return e.Op == history.OpWork && e.Client != l.client && l.end < e.Time() && e.Time() < l.last-limits.WorkSlack
		})
	})
	if len(leads) == 0 {
		return nil
	}
	return &leads[0]
}

// mayRenewOrRelease reports whether e is a release, or a request that may have taken or renewed a lease.
func mayRenewOrRelease(e *history.Event) bool {
	releases := e.Op == history.OpClaim && e.Phase == history.OK && e.TTL == 0
	return releases || e.Op == history.OpRequest && !e.NoRenewal
}

// rivalCameInTime reports whether the rival of the run r asked for the lock while there was late work to
// be seen beside its own.
func rivalCameInTime(r *executor.Result) bool {
	l := findLead(r)
	return slices.ContainsFunc(r.History, func(e history.Event) bool {
		asks := e.Client == script.Observer && (e.Op == history.OpRequest || e.Op == history.OpWork)
		return asks && (l == nil || l.end <= e.Time() && e.Time() <= l.last)
	})
}

// A rival is the observer in a run that follows a lead. It is directed by a goroutine of its own, because
// the script is waiting for other things when the lease ends.
type rival struct {
	g    *group
	lead lead
	// start starts the rival, and holds back its requests for the lock until admit is called.
	start, admit func()
	// over is set when the script has ended.
	over atomic.Bool
}

// playWithRival plays the script, and lets a rival ask for the lock when the lease of l.client seems to end.
func (g *group) playWithRival(l lead) {
	r := &rival{g: g, lead: l, admit: func() {}}
	r.start = sync.OnceFunc(func() { r.admit = g.startRival() })
	g.rival = r
	join := g.Driver().Go(r.run)
	g.playScript()
	r.over.Store(true)
	join()
	r.admit()
}

// startRival starts the observer, and holds back its requests for the lock until admit is called.
func (g *group) startRival() (admit func()) {
	defer g.Replicas()[script.Observer].Start()
	g.heldRival = true
	// The history must not show this fault, which would excuse what follows; see replica.Group.Hold.
	end, err := g.Driver().World().Inject(delayLockRequests(script.Observer), nil)
	if err != nil {
		return func() {} // the lock has no requests that can be held back
	}
	return func() { _ = end() } // at worst the rival never asks, which rivalCameInTime notices
}

// run starts the rival so that its first request is due when the lease ends. An earlier start would be no
// safer: a request that is held back for long times out, and may then take the lock for nobody.
func (r *rival) run() {
	if r.awaitEnd(r.timeToAsk) {
		r.start()
		r.awaitEnd(func() time.Duration { return 0 })
		r.admit()
	}
}

// awaitEnd waits until the lease is to end within early(). It returns false if the script ends first.
func (r *rival) awaitEnd(early func() time.Duration) bool {
	d := r.g.Driver()
	for !r.over.Load() {
		wait := timing.LeadPoll(r.g.lease)
		if end, ok := r.leaseEnd(); ok {
			wait = min(wait, end-early()-d.Now())
		}
		if wait <= 0 {
			return true
		}
		if !d.Sleep(wait) {
			break
		}
	}
	return false
}

// leaseEnd returns when the lease of the lead's replica seems to end, by the requests so far. The result is
// false until the probe's fault has begun and that replica has worked, and while the lease would end in another
// way than it did in the lead.
func (r *rival) leaseEnd() (end time.Duration, ok bool) {
	g := r.g
	if s := g.Replicas()[r.lead.client].Status(); s.Progress <= s.Started || g.probe.HasFault() && !g.Fired() {
		return 0, false
	}
	var last *history.Event
	events := g.requests.leaseEvents(nil, g.Driver().Log(0))
	for i := range events {
		if e := &events[i]; e.Client == r.lead.client && mayRenewOrRelease(e) && (last == nil || e.At >= last.At) {
			last = e
		}
	}
	if last == nil || r.lead.released != (last.Op == history.OpClaim) {
		return 0, false
	}
	end, ok = limits.LeaseEnd(g.Params(), last)
	return end + timing.RivalMargin, ok
}

// timeToAsk returns how long the process of the lead's replica needed from its start to its first request for
// the lock.
func (r *rival) timeToAsk() time.Duration {
	started := r.g.Replicas()[r.lead.client].Status().Started
	for _, q := range r.g.Driver().Requests(r.lead.client, started) {
		if r.g.requests.IsLockRequest(q) {
			return q.Sent - started
		}
	}
	return 0
}

// readyRival starts the rival, if there is one, before the fault f makes the leader release its lock. Such a
// release comes too soon for a rival that starts only then.
func (g *group) readyRival(f fault.Fault) {
	if g.rival == nil || !g.rival.lead.released || f.Effect != fault.Terminate {
		return
	}
	g.rival.start()
	g.Until(g.StartLimit(), func() bool { return g.Replicas()[script.Observer].Status().Asked > 0 })
}

// hideRivalDelay removes the marks that holding back the rival has left on its requests. A report would take
// them for the probe's fault.
func hideRivalDelay(requests []wire.Request) {
	for i, q := range requests {
		if q.Client == script.Observer && q.Fault == fault.DelayRequest {
			requests[i].Fault = ""
		}
	}
}
