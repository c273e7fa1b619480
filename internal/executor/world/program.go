package world

// This file applies pauses and clock faults to a client that runs in a child process.

import (
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/live/faketime"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/program"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
)

// A programState tracks the successive child processes of a client whose subject is a program or an
// application. It also remembers the pauses and the clock faults that are in effect, so that a
// fault which outlasts one process can be applied to the next.
type programState struct {
	// description has the command and the capabilities of the client's program. It is nil if the
	// subject is not a program.
	description *subjects.Program
	// fakeClock is set if a fault may offset the client's wall clock. A process can get a clock of
	// its own only when it starts. So fakeClock must be set before the client starts a process.
	fakeClock bool
	// lane is the key by which a shared process is chosen for the client's next incarnation. Only
	// clients with equal keys share a process; see pool.go. The field has no effect if the client has
	// a process to itself.
	lane lane

	// mu guards the following fields.
	mu sync.Mutex
	// process is the client's latest process, which may have exited. It is nil before the first
	// process starts.
	process *live.Process
	// client sends the messages of the subject protocol to the latest process. It is nil for an
	// application.
	client *program.Client
	// If the client runs in a shared process, earlierProbes names the probes for which that
	// process was used before the current probe.
	earlierProbes []string
	// stops is the number of pause faults in effect. The client is paused while it is positive.
	stops int
	// stopped lists the processes that the current pause has stopped. There can be several, because
	// the client may move to a new process during a pause, for example when it restarts. The new
	// process is then stopped too.
	stopped []*live.Process
	// skew is the sum of the clock faults in effect.
	skew protocol.ClockSkew
	// wall is the wall clock of the client's processes. It is nil if they have the host's.
	wall *faketime.Clock
}

// ownProcess returns the client's latest process, or nil if none has been started.
func (p *programState) ownProcess() *live.Process {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.process
}

// attach makes the given process the client's latest one, and applies the faults that are already in
// effect to it. c sends the messages of the subject protocol to that process. p.mu must be held.
func (p *programState) attach(process *live.Process, c *program.Client) {
	p.process = process
	p.client = c
	p.stopIfPaused()
	// Set the clock even if there is no skew, because a shared process may still have the skew of an
	// earlier client.
	p.applySkew()
}

// stop begins a pause: it stops the client's process until the matching call of resume. Pauses may
// overlap.
func (p *programState) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stops++
	p.stopIfPaused()
}

// stopIfPaused stops the client's latest process if a pause is in effect and has not stopped that
// process yet. p.mu must be held.
func (p *programState) stopIfPaused() {
	if p.stops > 0 && p.process != nil && !slices.Contains(p.stopped, p.process) {
		p.process.Stop()
		p.stopped = append(p.stopped, p.process)
	}
}

// resume ends one pause. If no other pause is in effect, the stopped processes continue.
func (p *programState) resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stops--
	if p.stops > 0 {
		return
	}
	for _, process := range p.stopped {
		process.Continue()
	}
	p.stopped = nil
}

// clockError says whether a fault can offset the wall clock of the client's program. It returns nil
// if so, and otherwise an error that gives the reason and wraps errors.ErrUnsupported. The first
// call for a subject may start an extra process of the program, to test whether an offset
// reaches it.
func (p *programState) clockError() error {
	if err := scenario.ProgramFaultError(fault.ClockOffset, p.description); err != nil {
		return err
	}
	if !p.fakeClock && !p.description.SetsWallClock() {
		return faketime.Unsupportedf("this client was started with the host's clock")
	}
	return nil
}

// adapterClock returns the wall clock for the next process of an adapter. It returns nil if the
// client needs no settable wall clock, if the program can offset its clock by itself, or if an offset
// would not reach the program.
func (p *programState) adapterClock() (*faketime.Clock, error) {
	if !p.fakeClock || p.description.SetsWallClock() || p.clockError() != nil {
		return nil, nil
	}
	return p.wallClock()
}

// wallClock returns p.wall, with the offset that is in effect. It creates the clock on the first
// call. The error wraps errors.ErrUnsupported.
func (p *programState) wallClock() (_ *faketime.Clock, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.wall == nil {
		if p.wall, err = faketime.New(); err != nil {
			return nil, err
		}
	}
	return p.wall, p.wall.Set(time.Duration(p.skew.Wall))
}

// wallError returns an error if some process of the client has not followed p.wall.
func (p *programState) wallError() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.wall == nil {
		return nil
	}
	return p.wall.Err()
}

// AddRate implements live.ClockFaults. It makes the client's clock run faster by ppm parts per
// million. It has no effect unless the client is a program that can set its own clock
// (protocol.CanSetClock).
func (p *programState) AddRate(ppm int64) { p.addSkew(protocol.ClockSkew{RatePPM: ppm}) }

// AddOffset implements live.ClockFaults.
func (p *programState) AddOffset(d time.Duration) { p.addSkew(protocol.ClockSkew{Wall: int64(d)}) }

// addSkew adds its argument to the client's clock skew, and applies the new total.
func (p *programState) addSkew(by protocol.ClockSkew) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.skew.RatePPM += by.RatePPM
	p.skew.Wall += by.Wall
	p.applySkew()
}

// applySkew sets the clock of the client's latest process to p.skew. p.mu must be held.
func (p *programState) applySkew() {
	if p.wall != nil {
		_ = p.wall.Set(time.Duration(p.skew.Wall)) // wallError reports a failure
	}
	if p.client != nil {
		// SetClock does nothing if the program cannot set its own clock.
		p.client.SetClock(p.skew)
	}
}
