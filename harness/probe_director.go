package harness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/wire"
)

// probeWorld is what a world provides to a director.
type probeWorld interface {
	// inject arms a fault, as sim.World.Inject and live.Targets.Inject do.
	inject(f fault.Fault, fired func()) (end func() error, err error)
	// breakContract prepares a fault that breaks the server's contract. begin applies it, and end
	// restores the server.
	breakContract(f scenario.ProbeFault, shift time.Duration) (begin, end func() error, err error)
	// stalledSince returns for how long the host has stalled since a true time.
	stalledSince(from time.Duration) time.Duration
}

// director runs one probe. It plays the script until the fault fires; from then on the script's calls
// do nothing, and react takes over.
//
// The director's methods run on one task. Only changed, grants and firedAt are shared with others.
type director struct {
	run     *run
	probe   scenario.Probe
	world   probeWorld
	rt      lock.Runtime
	ctx     context.Context
	changed *notifier // after every change of a claim or the request log

	grants  atomic.Int64 // number of grants so far
	firedAt atomic.Int64 // 0 until the fault fires

	began, ended time.Duration // without the warm-up
	history      history.Events
	validity     time.Duration // see Outcome.Validity
	claims       []*claim
	fillers      []*claim // hold all permits of a semaphore but one
	steps        []StepSpan
	symptoms     []Symptom
	firings      []sim.Firing
	// beginFault and endFault are set once the fault is prepared or armed.
	beginFault, endFault func() error
	healedAt             time.Duration
	reacting             bool
	// aborted is set when the probe cannot go on. The clients may then have calls in progress.
	aborted bool
	// reopened is set when the script has replaced the victim's locker.
	reopened bool
	doubt    string // why the probe may have missed a bug
	err      error
}

// maxStallExtension is how many times its own length a timeout is extended while the host stalls.
const maxStallExtension = 4

func (d *director) now() time.Duration { return d.run.rec.now() }

func (d *director) hasFired() bool { return d.firedAt.Load() != 0 }

// halted reports whether calls and waits do nothing.
func (d *director) halted() bool {
	return d.aborted || d.hasFired() && !d.reacting || d.ctx.Err() != nil || d.run.failure() != nil
}

// period returns how long the lock may stay with a holder that has gone.
func (d *director) period() time.Duration {
	return max(d.run.scenario.TTL, d.probe.Profile.Takeover).D()
}

// lease returns how long a holder can count on the lock without a renewal.
func (d *director) lease() time.Duration {
	if m := d.probe.Profile; !m.Renewed && m.Lease > 0 {
		return m.Lease.D()
	}
	return d.period()
}

// expiry returns how long a waiter needs to take over from a holder that does not renew.
func (d *director) expiry() time.Duration { return 3*d.period()/2 + 2*d.probe.Profile.HandOff.D() }

// patience returns how long a client may take to acquire a lock that nobody holds, or to return from a
// call. It is the bound of the progress check, plus the time to reconnect after a fault.
func (d *director) patience(client int) time.Duration {
	bound := time.Duration(d.run.scenario.LivenessTTLs-2)*d.period() + 2*d.probe.Profile.HandOff.D()
	if d.disturbed(client) {
		bound += startupTime
	}
	return bound
}

// disturbed reports whether a fault has hit the client, or it has been restarted.
func (d *director) disturbed(client int) bool {
	return client == scenario.Victim && len(d.firings) > 0 || d.hasFired() && (client == scenario.Victim || d.probe.Fault.OnServer())
}

// upTo waits until done returns true, for at most limit, and reports whether it did.
func (d *director) upTo(limit time.Duration, done func() bool) bool {
	deadline := d.now() + limit
	over := func() bool { return d.halted() || done() || d.now() >= deadline }
	for !over() {
		d.aborted = !d.changed.wait(d.rt, deadline-d.now(), over)
	}
	return !d.halted() && done()
}

// within is like upTo, but does not count the time in which the host stalled.
func (d *director) within(limit time.Duration, done func() bool) bool {
	from := d.now()
	for left := limit; left > 0 && !d.halted(); {
		if d.upTo(left, done) {
			return true
		}
		left = from + limit + min(d.world.stalledSince(from), maxStallExtension*limit) - d.now()
		if left > 0 {
			left = max(left, limit/checksPerLease) // a stall is noticed only when it ends
		}
	}
	return false
}

func (d *director) sleep(t time.Duration) { d.upTo(t, func() bool { return false }) }

// step begins a step, and arms the fault if this is its step. start makes the step's call.
func (d *director) step(name scenario.Step, start func()) {
	d.endStep()
	if d.halted() {
		return
	}
	d.steps = append(d.steps, StepSpan{Step: name, From: d.now(), First: len(d.run.requests.Since(d.began))})
	if name == d.probe.Point.Step && d.probe.Fault != "" && !d.reacting {
		d.arm()
		d.reacting = true // the call is made even if the fault has begun
		defer func() { d.reacting = false }()
	}
	if start != nil {
		start()
	}
}

// endStep ends the current step, and disarms its fault if that did not fire.
func (d *director) endStep() {
	last := len(d.steps) - 1
	if last < 0 || d.steps[last].To != 0 {
		return
	}
	d.steps[last].End = len(d.run.requests.Since(d.began))
	d.steps[last].To = d.now()
	until := d.probe.Point.Step
	if until == scenario.StepWait {
		until = scenario.StepHandOff // a watch gets its reply only then
	}
	if d.steps[last].Step == until && !d.hasFired() {
		d.heal()
	}
}

func (d *director) fired() {
	d.firedAt.CompareAndSwap(0, int64(max(1, d.now())))
	d.changed.notify()
}

func (d *director) arm() {
	var err error
	switch f, ok := d.probe.Injected(d.run.scenario.TTL.D()); {
	case ok:
		d.endFault, err = d.world.inject(f, d.fired)
	case d.beginFault != nil:
		d.fired()
		err = d.beginFault()
	default: // scenario.Cancel
		d.endFault = func() error { return nil }
		d.fired()
	}
	d.fail(err)
}

// heal ends or disarms the fault.
func (d *director) heal() {
	end := d.endFault
	if end == nil {
		return
	}
	d.endFault = nil
	d.fail(end())
	d.healedAt = d.now()
	if f, ok := d.probe.Injected(d.run.scenario.TTL.D()); ok && d.hasFired() {
		d.firings = append(d.firings, sim.Firing{Fault: f, At: time.Duration(d.firedAt.Load()), Until: d.healedAt})
	}
}

// restart crashes the victim and starts it again, as part of a script.
func (d *director) restart() {
	if d.halted() {
		return
	}
	f, at := fault.Fault{Kind: fault.Crash, Target: scenario.Victim}, d.now()
	end, err := d.world.inject(f, func() {})
	if err == nil {
		err = end()
	}
	d.fail(err)
	d.firings = append(d.firings, sim.Firing{Fault: f, At: at, Until: d.now()})
}

// fail aborts the probe with err, unless that is nil.
func (d *director) fail(err error) {
	if err != nil {
		d.err, d.aborted = errors.Join(d.err, err), true
	}
}

// report records a symptom that the script itself observes, by a timeout.
func (d *director) report(kind SymptomKind, property string, client int, note, format string, args ...any) {
	if !d.halted() {
		d.symptoms = append(d.symptoms, Symptom{
			Kind: kind, Timing: true, Property: property, Client: client, At: d.now(), Note: note,
			Detail: "the " + scenario.RoleName(client) + " " + fmt.Sprintf(format, args...),
		})
	}
}

// start begins an acquire of the first lock.
func (d *director) start(client int, o subjects.Options) *claim { return d.startOn(client, 0, o) }

func (d *director) startOn(client, lock int, o subjects.Options) *claim {
	k := &claim{d: d, client: client, lock: lock, opts: o}
	if d.halted() {
		k.phase = claimDone
		return k
	}
	d.claims = append(d.claims, k)
	d.run.dispatcher.submit(client, k.play)
	return k
}

// open returns a client's claims that are not done.
func (d *director) open(client int) []*claim {
	return slices.DeleteFunc(slices.Clone(d.claims), func(k *claim) bool { return k.client != client || k.done() })
}

// persist waits for k's grant for up to limit. After an error it acquires again. It returns the last
// claim, which is still waiting if the time ran out.
func (d *director) persist(k *claim, limit time.Duration) *claim {
	var retryAt time.Duration
	d.within(limit, func() bool {
		switch s := k.state(); {
		case s.phase != claimDone || s.grant != nil:
			return s.phase != claimWaiting
		case retryAt == 0:
			retryAt = d.now() + d.run.scenario.PollEvery.D()
			d.wakeAt(retryAt)
		case d.now() >= retryAt:
			k, retryAt = d.startOn(k.client, k.lock, k.opts), 0
		}
		return false
	})
	return k
}

// wakeAt makes the director evaluate its condition again at a true time.
func (d *director) wakeAt(at time.Duration) {
	d.rt.Go(func() {
		for d.now() < at && d.rt.Sleep(context.Background(), at-d.now()) == nil {
		}
		d.changed.notify()
	})
}

// obtain waits until k is granted a lock that nobody else holds. If it is not, the probe ends with a
// symptom.
func (d *director) obtain(k *claim) *claim {
	from := d.now()
	if k = d.persist(k, d.patience(k.client)); k.holding() || d.halted() {
		return k
	}
	kind, note, waited := Stuck, "nobody holds it: stuck", humanize.Time(int64(d.now()-from))
	if d.disturbed(k.client) && k.client == scenario.Victim && d.hasFired() {
		kind, note = NoRecovery, "the lock is free: never granted"
	}
	d.report(kind, linearizability.Progress, k.client, note, "was not granted the lock within %s, though nobody held it%s", waited, d.lastError(k.client))
	d.aborted = true
	return k
}

// lastError returns a message suffix with the error of a client's last failed acquire, if any.
func (d *director) lastError(client int) string {
	for _, k := range slices.Backward(d.claims) {
		if s := k.state(); k.client == client && s.grant != nil {
			break
		} else if k.client == client && s.err != nil && !s.aborted && !k.refused() {
			return ": " + s.err.Error()
		}
	}
	return ""
}

func (d *director) acquire(client int) *claim { return d.obtain(d.start(client, subjects.Options{})) }

// finish waits until k's calls have returned. If one does not, the probe ends with a symptom.
func (d *director) finish(k *claim) {
	from := d.now()
	if d.hasFired() && d.endFault != nil {
		// Any call may be blocked by the victim's open transaction. It is awaited again after the fault.
		d.upTo(d.expiry(), k.idle)
		return
	}
	if d.within(max(d.patience(k.client), startupTime), k.idle) {
		return
	}
	call := "acquire"
	if s := k.state(); len(s.calls) > 0 {
		call = s.calls[0].name
	}
	d.report(CallHangs, linearizability.CallReturns, k.client, call+" never returns",
		"has been in its %s for %s, with no fault active", call, humanize.Time(int64(d.now()-from)))
	d.aborted = d.aborted || !d.halted()
}

// succeed is like finish, for a call that has no reason to fail.
func (d *director) succeed(k *claim, call string) {
	if d.finish(k); k.state().err != nil && !d.outlived(k) && !k.declinedRenewal() {
		d.report(CallFails, linearizability.CallReturns, k.client, call+" fails", "got an error from its %s: %v", call, k.state().err)
	}
}

// release cancels k's acquire or releases its lease, and waits for that.
func (d *director) release(k *claim) {
	if d.halted() {
		return
	}
	if k.waiting() {
		k.cancel()
		d.finish(k)
	}
	k.beginRelease()
	d.finish(k)
}

// attempt tries the lock once, and returns when the call has.
func (d *director) attempt(client int) *claim {
	k := d.start(client, subjects.Options{Try: true})
	d.finish(k)
	return k
}

// challenge lets a client try a lock that holder should have. If it is granted, the checkers will find
// two holders.
func (d *director) challenge(client int, holder *claim) {
	d.release(d.attempt(client))
	if holder != nil && d.outlived(holder) && !d.halted() && !d.disturbed(holder.client) {
		d.doubt = fmt.Sprintf("the lease of the %s ended too soon to test it; a try or a canceled acquire may block, or the host is overloaded", scenario.RoleName(holder.client))
	}
}

// outlived reports whether k's lease may have ended for lack of a renewal.
func (d *director) outlived(k *claim) bool {
	s := k.state()
	if s.grant == nil {
		return false
	}
	s.owner.mu.Lock()
	expired := s.grant.expired
	s.owner.mu.Unlock()
	return expired || !d.probe.Profile.Renewed && d.now()-s.granted > d.lease()
}

// requests returns a client's requests since a true time, without those in the background.
func (d *director) requests(client int, since time.Duration) []wire.Request {
	return slices.DeleteFunc(d.run.requests.Since(since), func(r wire.Request) bool { return r.Client != client || r.Background })
}

// polled reports whether a client has completed a poll since a true time: it has repeated a request.
func (d *director) polled(client int, since time.Duration) bool {
	seen := map[string]bool{}
	return slices.ContainsFunc(d.requests(client, since), func(r wire.Request) bool {
		again := seen[r.Text]
		seen[r.Text] = true
		return again && !r.Opaque
	})
}

// brief returns a wait that leaves most of a lease. It bounds the wait for an event that may never
// come, such as the next request of a waiter that does not poll.
func (d *director) brief() time.Duration { return d.lease() / 6 }

// enqueue waits until k has returned, or has become a waiter.
func (d *director) enqueue(k *claim) *claim {
	d.within(d.brief(), func() bool { // it may wait for a local mutex, and send nothing
		s := k.state()
		return s.phase != claimWaiting || s.owner != nil && (!d.run.sendsRequests || len(d.requests(k.client, s.invoked)) > 0)
	})
	d.upTo(d.brief(), func() bool { return k.returned() || d.polled(k.client, k.state().invoked) })
	return k
}

// expectFree checks that the lock is free promptly after k's release. Only a failed try counts against
// it, and only if that began later than a release in the background could explain.
func (d *director) expectFree(k *claim) {
	s := k.state()
	if s.err != nil || s.retired == 0 || d.halted() {
		return
	}
	for {
		late := d.now()-s.retired-d.world.stalledSince(s.retired) > d.period()/4
		next := d.attempt(scenario.Observer)
		switch {
		case next.holding() || d.halted():
			if d.now()-s.retired > d.period()/2 && d.world.stalledSince(s.retired) > d.period()/4 {
				d.doubt = "the host stalled after a release, so the lease may have expired instead"
			}
			d.release(next)
			return
		case late:
			d.report(NotFreed, linearizability.HandOff, scenario.Observer, "refused: still held",
				"was refused %s after the %s's release had succeeded", humanize.Time(int64(d.now()-s.retired)), scenario.RoleName(k.client))
			return
		case d.now()-s.retired > maxStallExtension*d.period():
			d.doubt = "the host stalled after a release"
			return
		}
		d.sleep(d.brief() / 2)
	}
}

// usesLock reports whether the victim has sent a request that names the first lock since a true time.
func (d *director) usesLock(since time.Duration) bool {
	return slices.ContainsFunc(d.requests(scenario.Victim, since), func(r wire.Request) bool { return strings.Contains(r.Text, d.run.locks[0]) })
}

// expectSilence checks that the victim stops sending requests that name a lock which it has given up.
func (d *director) expectSilence() {
	const periods = 3 // longer than a retry of a release, which is pointless once the lease has expired
	m, from := d.probe.Profile, d.now()
	gap := min(3*m.PollEvery.D()/2, d.brief())
	if m.RenewEvery > 0 {
		gap = max(3*m.RenewEvery.D()/2, d.period()/2)
	}
	for gap > 0 && !d.halted() {
		since := d.now()
		if !d.upTo(gap, func() bool { return d.usesLock(since + 1) }) {
			return
		}
		if d.now()-from > periods*d.period() {
			d.report(RequestsContinue, linearizability.NoTaskLeak, scenario.Victim, "still sending",
				"still sends requests for the lock %s after its last call returned", humanize.Time(int64(d.now()-from)))
			d.aborted = true
		}
	}
}
