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

// Choose implements Machine. The parameter stream names a sequence of random numbers. Each client
// has its own sequences. If c0 and c1 drew from the same one, the numbers that c0 gets would depend
// on which of the two the host happened to run first.
func (in *incarnation) Choose(stream string, n uint64) uint64 {
	return in.slot.run.choices.Choose(stream+"/"+OwnerName(in.slot.index), n)
}

// Access implements Machine. f stands for a holder's use of the resource that the lock protects. In
// the live world that resource is in this process, so f runs at once, with no network delay.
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
// given local time. ok is false if the clock has not got that far by the true time "now". The clock
// remembers how fast it has run at all times, so the result is exact even long afterwards.
func (in *incarnation) ReachedAt(local, now time.Duration) (at time.Duration, ok bool) {
	clock := in.slot.clock
	if at, ok = clock.TrueAt(local); !ok {
		// Either the clock had passed that local time before the run began, or it never gets there.
		// In the first case, report that it got there at the true time 0.
		return 0, local <= clock.At(0)
	}
	return at, at <= now
}

// TrueAt implements Machine.
func (in *incarnation) TrueAt(local time.Duration) time.Duration {
	at, _ := in.slot.clock.TrueAt(local)
	return at
}

// CertainUntil implements Machine. It returns the latest time at which a lease was certainly
// unchanged, given two successive polls (see Watch). The first poll, at the time "last", found the
// lease unchanged, and the second found a change. The change may have come right after the first
// poll, so the result is "last".
func (in *incarnation) CertainUntil(last, _ time.Duration) time.Duration { return last }

// Open implements Machine. If the subject is not a program, Open creates the Locker in this
// process. A program gets a seat in a shared process if the world shares processes, and otherwise a
// new child process.
func (in *incarnation) Open(env subject.Env) (subject.Locker, error) {
	described := in.slot.program.description
	if described == nil {
		return in.slot.run.Subject.New(env)
	}
	in.moveOut()
	if in.slot.pool != nil {
		return in.join(env)
	}
	clock, err := in.slot.program.adapterClock()
	if err != nil {
		return nil, err
	}
	launcher := live.Launcher{Files: in.slot.files, Clock: clock, Env: in.slot.run.server.kind.Environ()}
	process, err := launcher.StartProcess(described.Command)
	if err != nil {
		return nil, err
	}
	link := in.slot.run.stalls.Watch(process)
	c := program.Start(env, link, described.Can)
	p := &in.slot.program
	p.mu.Lock()
	defer p.mu.Unlock()
	// If the client crashed while the process was starting, the crash could not kill the process,
	// because in.process was not set yet. So kill the process here.
	if in.killed {
		process.Kill()
		return c.Locker(), nil
	}
	in.process = process
	p.attach(process, c)
	return c.Locker(), nil
}

// moveOut sets the incarnation's current program aside, if there is one, so that Open can start a
// new one. Open is called again after the client has closed its lock. The program that is set aside
// keeps running until the next call of moveOut, or until the incarnation ends.
//
// Ending the closed program at once would hide a bug. For example, the close of c0 leaves the lock
// held, and a background thread goes on renewing it. The end of the process would stop that thread,
// and c1 would soon get the lock. A real application lives on after a close.
func (in *incarnation) moveOut() {
	p := &in.slot.program
	p.mu.Lock()
	oldest := in.formerHome
	in.formerHome = in.home
	in.home = home{}
	p.mu.Unlock()
	oldest.kill()
	oldest.seat.Close()
}

// join implements Open for a client that runs in a shared process; see pool.go.
func (in *incarnation) join(env subject.Env) (subject.Locker, error) {
	p := &in.slot.program
	p.mu.Lock()
	lane := p.lane
	// The pool chooses a shared process by a key called a lane. Change the lane, so that the
	// client's next incarnation joins another process. A crash does not kill a shared process. If
	// the client came back to the same process, it could find the lock library's state still in
	// memory, which is impossible after a real crash.
	p.lane.successor = !lane.successor
	p.mu.Unlock()
	s, err := in.slot.pool.join(in.slot.run, lane)
	if err != nil {
		return nil, err
	}
	c := program.Start(env, s, p.description.Can)
	p.mu.Lock()
	defer p.mu.Unlock()
	// If the client crashed while it was joining, the crash could not close the seat, because
	// in.seat was not set yet. So close the seat here.
	if in.killed {
		s.Close()
		return c.Locker(), nil
	}
	in.seat = s
	p.wall = s.host.wall
	p.earlierProbes = s.earlierProbes
	p.attach(s.host.Process.Process, c)
	return c.Locker(), nil
}

// Watch implements Machine. The parameter poll is a function that records any expiry or loss of the
// lease l, and returns false when the lease can no longer change. Watch calls poll() at once. If
// that returns true, a goroutine calls it again at a short interval, and once more when the lock
// reports the end of the lease. The lease of a program is not polled at an interval; see below.
//
// A poll that comes late does not lengthen the recorded hold, and so cannot make a correct lock
// show an overlap. For example, c0's lease ends at 5.00s, c1 gets the lock at 5.01s, and c0 is next
// polled at 5.02s. If the lease expired, the history ends c0's hold at the deadline, 5.00s. If the
// lease was lost, the history ends the hold at the previous poll, when it was still intact.
func (in *incarnation) Watch(l subject.Lease, poll func() bool, _ func() (time.Duration, bool)) Watch {
	every := min(max(in.slot.run.Scenario.TTL.D()/50, time.Millisecond), 20*time.Millisecond)
	if _, remote := l.(subjects.Remote); remote {
		// The lease of a program is known only from the program's messages. Package call polls the
		// lease when it gets news of a renewal or the answer to a query, and a loss ends the sleep
		// below. Polling at an interval would add nothing.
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
