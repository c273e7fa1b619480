package scenario

import (
	"errors"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
	"github.com/lockproof/lockproof/sim"
)

// validateFaults returns an error for each effect, in the plan or only asked for, that the run cannot inject.
// What a real server lacks shows when it is opened.
func (s Scenario) validateFaults(subject subjects.Subject) error {
	var refused []error
	for _, e := range fault.Effects() {
		if !slices.Contains(s.Kinds, e) && !slices.ContainsFunc(s.Plan, func(f fault.Fault) bool { return f.Effect == e }) {
			continue
		}
		err := sim.Check(fault.Forms(e)[0])
		if !Simulated(s.Backend) {
			err = LiveFaultError(e, subject)
		}
		if err != nil {
			refused = append(refused, fmt.Errorf("fault %s cannot be injected: %w", e, err))
		}
	}
	return errors.Join(refused...)
}

// LiveFaultError returns why a random run on a real server cannot inject e into the clients of a subject, or nil.
func LiveFaultError(e fault.Effect, subject subjects.Subject) error {
	if e == fault.LostWrite || e == fault.StoreClock {
		return fault.UnsupportedError("on a real server, only a probe can do that")
	}
	inProcess := subject.Program == nil
	err := live.Lacks{
		live.OwnClock:     inProcess && subject.RealServer,
		live.WireProtocol: inProcess && !subject.RealServer,
		live.OwnProcess:   inProcess || !live.CanStop,
		live.Signals:      true,
	}.Check(fault.Forms(e)[0])
	if err != nil || inProcess {
		return err
	}
	return ProgramFaultError(e, subject.Program)
}

// ProgramFaultError returns why faults of kind k cannot affect p, or nil if they can. The wall clock of
// most programs can be offset, from outside or by themselves; other clock faults need protocol.CanSetClock.
func ProgramFaultError(k fault.Effect, p *subjects.Program) error {
	switch wall := k == fault.ClockOffset || k == fault.ClockJump; {
	case fault.Describe(k).Group != fault.Clock || slices.Contains(p.Can, protocol.CanSetClock):
		return nil
	case wall && p.SetsWallClock():
		return nil
	case wall && p.WallClockErr != nil:
		return p.WallClockErr()
	}
	return fmt.Errorf("%w unless the program has the ability %q", errors.ErrUnsupported, protocol.CanSetClock)
}
