package world

import (
	"context"
	"time"

	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/program"
)

// Env implements Machine.
func (in *incarnation) Env() subjects.Env {
	return subjects.Env{
		Client: in.slot.index, Owner: OwnerName(in.slot.index), Store: in.store, Runtime: in.runtime,
		Monotonic: in.slot.clock.Monotonic, Wall: in.slot.clock.Wall, Settings: in.slot.run.Scenario.Settings(in.slot.index),
		Server: in.server,
	}
}

// Choose implements Machine.
func (in *incarnation) Choose(stream string, n uint64) uint64 {
	return in.slot.run.choices.Choose(stream+"/"+OwnerName(in.slot.index), n)
}

// Access implements Machine. The resource is in this process, so there is no delay.
func (in *incarnation) Access(ctx context.Context, f func()) error {
	if in.runtime.Context().Err() != nil {
		return live.ErrKilled
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	f()
	return nil
}

// ReachedAt implements Machine with the clock's own arithmetic.
func (in *incarnation) ReachedAt(local, now time.Duration) (at time.Duration, ok bool) {
	clock := in.slot.clock
	if at, ok = clock.TrueAt(local); !ok {
		return 0, local <= clock.At(0) // from before the run, or never
	}
	return at, at <= now
}

// TrueAt implements Machine.
func (in *incarnation) TrueAt(local time.Duration) time.Duration {
	at, _ := in.slot.clock.TrueAt(local)
	return at
}

// CertainUntil implements Machine.
func (in *incarnation) CertainUntil(last, _ time.Duration) time.Duration { return last }

// Open implements Machine.
func (in *incarnation) Open(env subjects.Env) (subjects.Locker, error) {
	described := in.slot.program.described
	if described == nil {
		return in.slot.run.Subject.New(env)
	}
	if in.slot.pool != nil {
		return in.join(env)
	}
	clockEnv, err := in.slot.program.clockEnv()
	if err != nil {
		return nil, err
	}
	process, err := in.slot.files.StartProcess(described.Command, clockEnv...)
	if err != nil {
		return nil, err
	}
	link := in.slot.run.stalls.Watch(process)
	c := program.Start(env, link, described.Can)
	p := &in.slot.program
	p.mu.Lock()
	defer p.mu.Unlock()
	if in.killed { // the client crashed meanwhile
		process.Kill()
		return c.Locker(), nil
	}
	in.process, p.process, p.client = process, process, c
	p.stopIfPaused()
	c.SetClock(p.skew)
	return c.Locker(), nil
}

// join is like Open, in a shared process.
func (in *incarnation) join(env subjects.Env) (subjects.Locker, error) {
	p := &in.slot.program
	p.mu.Lock()
	lane := p.lane
	p.lane.successor = !lane.successor && lane.client == 0 // what a crashed client leaves in its process must not reach the next
	p.mu.Unlock()
	s, err := in.slot.pool.join(in.slot.run, lane)
	if err != nil {
		return nil, err
	}
	c := program.Start(env, s, p.described.Can)
	p.mu.Lock()
	defer p.mu.Unlock()
	if in.killed { // the client crashed meanwhile
		s.Close()
		return c.Locker(), nil
	}
	in.seat, p.process, p.client, p.wall, p.earlier = s, s.host.Process.Process, c, s.host.wall, s.earlier
	p.stopIfPaused()
	return c.Locker(), nil
}

// Watch implements Machine with a goroutine. Running late does no harm: the expiry time is computed, and a loss notice
// counts from the previous poll, and so shortens the recorded hold by at most one interval.
func (in *incarnation) Watch(l subjects.Lease, poll func() bool, _ func() (time.Duration, bool)) Watch {
	every := min(max(in.slot.run.Scenario.TTL.D()/50, time.Millisecond), 20*time.Millisecond)
	if _, remote := l.(subjects.Remote); remote {
		every = Forever // only a message changes it, and each is followed by a poll
	}
	if lost := l.Lost(); poll() {
		in.runtime.Go(func() {
			for in.runtime.Sleep(lost, every) == nil && poll() {
			}
			poll()
		})
	}
	return Watch{}
}

// Crash implements Machine. It does nothing if the process has already crashed.
func (in *incarnation) Crash(downtime time.Duration) {
	s := in.slot
	s.run.background.Go(func() {
		if !s.crash(in) {
			return
		}
		select {
		case <-s.run.ctx.Done():
		case <-time.After(downtime):
			s.restart()
		}
	})
}
