package library

// This file has the runner's waits. Unlike the waits of the Driver, they return as soon as the
// runner halts, which happens when a fault fires or the probe is aborted. While they wait, they ask
// the holders about their leases, so that the history shows what each holder believed.
//
// Every wait has a time limit. The methods differ in how they treat a stall of the host:
//
//   - In sleep and wait, a stall counts toward the limit, just as it uses up a lease. Use them to
//     reach a known point of a lease.
//   - In await, a stall does not count. Use it to give a client the whole time in which to act.

import "time"

// sleep waits for the duration d. Stalls of the host count toward that duration.
func (p *probeRunner) sleep(d time.Duration) { p.wait(d, func() bool { return false }) }

// wait waits until done returns true, for at most limit. Stalls of the host count toward the limit.
func (p *probeRunner) wait(limit time.Duration, done func() bool) { p.watch(p.countdown(limit), done) }

// await is like wait, but the time in which the host stalls does not count toward the limit.
func (p *probeRunner) await(limit time.Duration, done func() bool) { p.watch(p.Timer(limit), done) }

// countdown starts a timer with the given limit, and returns a function that tells how much time is
// left. Unlike the Driver's Timer, this timer keeps running while the host stalls.
func (p *probeRunner) countdown(limit time.Duration) (left func() time.Duration) {
	deadline := p.Now() + limit
	return func() time.Duration { return deadline - p.Now() }
}

// watch waits until done returns true, the time runs out, or the runner halts. The function left
// tells how much time remains.
func (p *probeRunner) watch(left func() time.Duration, done func() bool) {
	if p.halted() {
		return
	}
	// A fault may fire as soon as it is armed, before the runner has begun the call that the fault is
	// meant to hit. If the runner halted then, it would skip that call. So a fault does not halt the
	// runner while p.stage is "arming". The runner waits only after it has begun the call, so from
	// here on a fault may halt it again.
	if p.stage == arming {
		p.stage = inScript
	}
	over := func() bool {
		p.queryLeases()
		return p.halted() || done()
	}
	for !over() && left() > 0 {
		// Wake up in time for the next regular query of the leases.
		p.Until(min(left(), max(1, p.queries.Next-p.Now())), over)
	}
}

// repeat runs body again and again, until done returns true, the time runs out, or the runner
// halts. The function left tells how much time remains.
func (p *probeRunner) repeat(left func() time.Duration, done func() bool, body func()) {
	for !p.halted() && !done() && left() > 0 {
		began := p.Now()
		body()
		if p.Now() == began {
			// Simulated time passes only in a wait, so without one this loop would never end.
			p.wait(instant, done)
		}
	}
}

// queryLeases asks holders whether their leases are still valid, if their answers matter now.
func (p *probeRunner) queryLeases() {
	p.queries.Ask(p.Now(), p.all, p.first.fired(), func(client int) bool { return client == victim })
}
