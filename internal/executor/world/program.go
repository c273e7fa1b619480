package world

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/faketime"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/program"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
)

// programState tracks the successive processes of a client whose subject is a program. A fault that
// outlasts one process affects the next one too.
type programState struct {
	described *subjects.Program
	// fakeClock is set, before the first launch, if the client will get wall-clock faults. Other
	// clients run without libfaketime.
	fakeClock bool
	// lane says in which shared process the client's next incarnation runs, if it shares one.
	lane lane

	mu      sync.Mutex
	process *live.Process // the current one, or the last
	client  *program.Client
	earlier []string // see Facts.Earlier
	stops   int
	stopped []*live.Process // by the present pause; a client that was closed moves to another
	skew    protocol.ClockSkew
	wall    *faketime.Clock // nil unless the wall clock is set from outside
	wallErr error           // the first failure to set it
}

// ownProcess returns the client's current process, or nil.
func (p *programState) ownProcess() *live.Process {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.process
}

// stop stops the client's process until resume.
func (p *programState) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stops++
	p.stopIfPaused()
}

// stopIfPaused stops the current process during a pause. p.mu must be held.
func (p *programState) stopIfPaused() {
	if p.stops > 0 && p.process != nil && !slices.Contains(p.stopped, p.process) {
		p.process.Stop()
		p.stopped = append(p.stopped, p.process)
	}
}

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

// clockError returns nil if AddOffset and Jump are known to reach the client's program. Otherwise it
// returns the reason and the remedy, wrapping errors.ErrUnsupported. The first call for a subject may
// start its program once more.
func (p *programState) clockError() error {
	if err := scenario.ProgramFaultError(fault.ClockOffset, p.described); err != nil {
		return err
	}
	if !p.fakeClock && !p.described.SetsWallClock() {
		return faketime.Unsupportedf("this client was started with the host's clock")
	}
	return nil
}

// clockEnv returns the variables that give the client's next process its wall clock, if it needs any.
func (p *programState) clockEnv() ([]string, error) {
	if !p.fakeClock || p.described.SetsWallClock() || p.clockError() != nil {
		return nil, nil
	}
	return p.fakeClockEnv()
}

func (p *programState) fakeClockEnv() ([]string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.wall == nil {
		wall, err := faketime.New()
		if err != nil {
			return nil, err
		}
		p.wall = wall
	}
	return p.wall.Env(), p.wall.Set(time.Duration(p.skew.Wall))
}

// closeClock removes the client's wall clock. It returns an error if a fault could not be applied.
func (p *programState) closeClock() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	wall := p.wall
	p.wall = nil
	if wall == nil {
		return nil
	}
	return errors.Join(p.wallErr, wall.Close())
}

// AddRate implements live.ClockFaults. It affects only a program with protocol.CanSetClock.
func (p *programState) AddRate(ppm int64) { p.addSkew(protocol.ClockSkew{RatePPM: ppm}) }

// AddOffset implements live.ClockFaults.
func (p *programState) AddOffset(d time.Duration) { p.addSkew(protocol.ClockSkew{Wall: int64(d)}) }

func (p *programState) addSkew(by protocol.ClockSkew) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.skew.RatePPM += by.RatePPM
	p.skew.Wall += by.Wall
	if p.wall != nil {
		p.wallErr = cmp.Or(p.wallErr, p.wall.Set(time.Duration(p.skew.Wall)))
	}
	if p.client != nil {
		p.client.SetClock(p.skew)
	}
}
