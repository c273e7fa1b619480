package harness

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/internal/faketime"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/protocol"
)

// verifyClock starts a program once with an offset wall clock, and returns nil if that took effect. If the
// program reports its time, that decides. Otherwise its processes are inspected.
func verifyClock(ctx context.Context, command []string, s subjects.Settings) (err error) {
	clock, err := faketime.New()
	if err != nil {
		return faketime.Unsupportedf("%v", err)
	}
	defer func() { err = cmp.Or(err, clock.Close()) }()
	if err := clock.Set(faketime.TrialOffset); err != nil {
		return err
	}
	var inspectErr error
	from := time.Now()
	d, err := describeProgram(ctx, command, s, clock.Env(), func(pid int) { inspectErr = clock.Reaches(pid) })
	switch {
	case err != nil:
		return faketime.Unsupportedf("with an offset wall clock, %v", err)
	case d.Wall.IsZero():
		return inspectErr
	case faketime.Shows(d.Wall, faketime.TrialOffset, from, time.Now()):
		return nil
	}
	return cmp.Or(inspectErr, faketime.Unsupportedf("wall_ns in the program's description ignores libfaketime; it must be the wall clock, read on this host"))
}

// skewsWall reports whether the plan offsets the client's wall clock.
func skewsWall(plan fault.Plan, client int) bool {
	return slices.ContainsFunc(plan, func(f fault.Fault) bool {
		return f.Target == client && (f.Effect == fault.ClockOffset || f.Effect == fault.ClockJump)
	})
}

// clockError returns nil if AddOffset and Jump are known to reach the client's program. Otherwise it
// returns the reason and the remedy, wrapping errors.ErrUnsupported. The first call for a subject may
// start its program once more.
func (p *programState) clockError() error {
	if p.described == nil {
		return faketime.Unsupportedf("the client is not a program")
	}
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

// Jump implements live.ClockFaults.
func (p *programState) Jump(d time.Duration) { p.AddOffset(d) }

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
