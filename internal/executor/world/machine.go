package world

// This file implements Machine for the live world. The implementing type is incarnation, which is
// one life of a client from a start to the next crash. The type is declared in slot.go.

import (
	"context"
	"time"

	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/program"
	"github.com/lockproof/lockproof/locktest/subject"
)

// Env implements Machine.
func (in *incarnation) Env() subject.Env {
	return subject.Env{
		Client:    in.slot.index,
		Owner:     OwnerName(in.slot.index),
		Store:     in.store,
		Runtime:   in.runtime,
		Monotonic: in.slot.clock.Monotonic,
		Wall:      in.slot.clock.Wall,
		Settings:  in.slot.run.Scenario.Settings(in.slot.index),
		Server:    in.server,
	}
}

// Choose implements Machine. Each client has its own streams of random numbers, so that its choices
// do not depend on how the host schedules the other clients.
func (in *incarnation) Choose(stream string, n uint64) uint64 {
	return in.slot.run.choices.Choose(stream+"/"+OwnerName(in.slot.index), n)
}

// Access implements Machine. The protected resource is in this process, so f runs at once.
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

// ReachedAt implements Machine. It returns the true time at which the client's clock showed the
// given local time. The clock remembers how fast it has run at all times, so the result is exact
// even long after that moment.
func (in *incarnation) ReachedAt(local, now time.Duration) (at time.Duration, ok bool) {
	clock := in.slot.clock
	if at, ok = clock.TrueAt(local); !ok {
		// Either the clock had passed that local time before the run began, or it never gets there.
		return 0, local <= clock.At(0)
	}
	return at, at <= now
}

// TrueAt implements Machine.
func (in *incarnation) TrueAt(local time.Duration) time.Duration {
	at, _ := in.slot.clock.TrueAt(local)
	return at
}

// CertainUntil implements Machine. It returns "last", the time of the last poll that found the
// lease unchanged (see Watch). In real time, the lease may have changed at any moment after that
// poll.
func (in *incarnation) CertainUntil(last, _ time.Duration) time.Duration { return last }

// Open implements Machine. If the subject is not a program, Open creates the Locker in this
// process. A program gets a seat in a shared process if the world shares processes, and otherwise a
// new child process.
func (in *incarnation) Open(env subject.Env) (subject.Locker, error) {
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
	// If the client crashed while the process was starting, killProgram has run too early to see
	// the process, so kill the process here.
	if in.killed {
		process.Kill()
		return c.Locker(), nil
	}
	in.process = process
	p.process = process
	p.client = c
	// Apply the faults that are already in effect to the new process.
	p.stopIfPaused()
	c.SetClock(p.skew)
	return c.Locker(), nil
}

// join implements Open for a client that runs in a shared process; see pool.go.
func (in *incarnation) join(env subject.Env) (subject.Locker, error) {
	p := &in.slot.program
	p.mu.Lock()
	lane := p.lane
	// The lane is the key by which the pool chooses a shared process. Client 0 is the one that
	// crashes in probes, so give its next incarnation another lane. A crash does not kill a shared
	// process, so the next incarnation would otherwise find this one's state there.
	p.lane.successor = !lane.successor && lane.client == 0
	p.mu.Unlock()
	s, err := in.slot.pool.join(in.slot.run, lane)
	if err != nil {
		return nil, err
	}
	c := program.Start(env, s, p.described.Can)
	p.mu.Lock()
	defer p.mu.Unlock()
	// If the client crashed while it was joining, killProgram has run too early to see the seat, so
	// close the seat here.
	if in.killed {
		s.Close()
		return c.Locker(), nil
	}
	in.seat = s
	p.process = s.host.Process.Process
	p.client = c
	p.wall = s.host.wall
	p.earlier = s.earlier
	p.stopIfPaused()
	return c.Locker(), nil
}

// Watch implements Machine. It starts a goroutine that calls poll at a short interval, and once
// more when the lock reports the end of the lease.
//
// A late poll cannot make a correct lock fail, because it never lengthens the recorded hold. An
// expiry is dated by the client's clock, and a loss by the poll before the one that noticed it.
func (in *incarnation) Watch(l subject.Lease, poll func() bool, _ func() (time.Duration, bool)) Watch {
	every := min(max(in.slot.run.Scenario.TTL.D()/50, time.Millisecond), 20*time.Millisecond)
	if _, remote := l.(subjects.Remote); remote {
		// The lease of a program changes only when a message from the program arrives, and each
		// such message is followed by a poll. Polling at an interval would add nothing.
		every = Forever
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

// Crash implements Machine. The crash and the restart happen in the background. Crash does nothing
// if the incarnation has already crashed.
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
