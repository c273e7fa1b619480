package harness

import (
	"context"
	"time"

	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/subjects"
)

// env implements machine.
func (in *incarnation) env() subjects.Env {
	return subjects.Env{
		Client: in.slot.index, Owner: ownerName(in.slot.index), Store: in.store, Runtime: in.runtime,
		Monotonic: in.slot.clock.Monotonic, Wall: in.slot.clock.Wall, Settings: in.slot.run.scenario.Settings(in.slot.index),
		Server: in.library.server(in.runtime.Context()),
	}
}

// choose implements machine.
func (in *incarnation) choose(stream string, n uint64) uint64 {
	return in.slot.run.choices.Choose(stream+"/"+ownerName(in.slot.index), n)
}

// access implements machine. The resource is in this process, so there is no delay.
func (in *incarnation) access(ctx context.Context, f func()) error {
	if in.runtime.Context().Err() != nil {
		return live.ErrKilled
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	f()
	return nil
}

// follow implements machine with a goroutine that looks periodically until the belief or the
// process has ended. It does no harm if it runs late: the end of validity is computed, and a
// notice counts from the last look before it.
func (in *incarnation) follow(g *grant) {
	if !g.follow() {
		return
	}
	lost := g.lease.Lost()
	in.runtime.Go(func() {
		every := in.slot.run.lookEvery()
		for in.runtime.Sleep(lost, every) == nil && g.follow() {
		}
		g.follow()
	})
}

// lookEvery returns the interval between looks. At most this much of a belief is omitted
// because the notice of its end was not seen at once.
func (r *run) lookEvery() time.Duration {
	return min(max(r.scenario.TTL.D()/50, time.Millisecond), 20*time.Millisecond)
}

// passed implements machine with the clock's own arithmetic.
func (in *incarnation) passed(local, now time.Duration) (at time.Duration, ok bool) {
	clock := in.slot.clock
	if at, ok = clock.TrueAt(local); !ok {
		return 0, local <= clock.At(0) // from before the run, or never
	}
	return at, at <= now
}

// trueAt implements machine.
func (in *incarnation) trueAt(local time.Duration) time.Duration {
	at, _ := in.slot.clock.TrueAt(local)
	return at
}

// surely implements machine.
func (in *incarnation) surely(last, _ time.Duration) time.Duration { return last }

// die implements machine. The goroutine ends when the process has restarted or the run ends;
// windDown waits for it. If the process has crashed meanwhile, it does nothing.
func (in *incarnation) die(d time.Duration) {
	s := in.slot
	s.run.background.Go(func() {
		if !s.crash(in) {
			return
		}
		waitUntil(s.run.ctx, d)
		s.restart()
	})
}

var _ machine = (*incarnation)(nil)
