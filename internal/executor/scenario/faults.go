package scenario

// This file decides which kinds of faults can be injected into a subject, as far as that is known
// without opening the backend.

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

// validateFaults returns an error for each kind of fault, in s.Kinds or in s.Plan, that the run
// cannot inject into the subject. It does not check what a real server supports, because that is
// known only once the server has been opened.
func (s Scenario) validateFaults(subject subjects.Subject) error {
	var refused []error
	for _, e := range fault.Effects() {
		if !slices.Contains(s.Kinds, e) && !slices.ContainsFunc(s.Plan, func(f fault.Fault) bool { return f.Effect == e }) {
			continue
		}
		// sim.Check takes a fault and not a kind of fault, so pass it an example of the kind.
		err := sim.Check(e.Forms()[0])
		if !Simulated(s.Backend) {
			err = LiveFaultError(e, subject)
		}
		if err != nil {
			refused = append(refused, fmt.Errorf("fault %s cannot be injected: %w", e, err))
		}
	}
	return errors.Join(refused...)
}

// LiveFaultError returns nil if a random run on a real server can inject faults of kind e into the
// clients of the subject. Otherwise it returns an error that gives the reason.
func LiveFaultError(e fault.Effect, subject subjects.Subject) error {
	if e == fault.LostWrite || e == fault.StoreClock || e == fault.HalfOpen {
		return fault.UnsupportedError("on a real server, only a probe can do that")
	}
	inProcess := subject.Program == nil
	// Some faults need something that not every run has, such as a clock that can be changed. Each
	// key of the map below names such a thing, and true means that this run lacks it. The map's
	// method Check returns an error if the fault needs something that the run lacks.
	err := live.Lacks{
		// A Go library that runs in Lockproof's own process and connects to the server by itself
		// (subject.RealServer) reads the real clock, which no fault can change.
		live.OwnClock: inProcess && subject.RealServer,
		// Some faults answer a request with an error of the server's network protocol, to test how the
		// lock handles that error. A lock that is built on a lock.Store never sees the protocol,
		// because the Store handles it. So these faults would test only the Store.
		live.WireProtocol: inProcess && !subject.RealServer,
		// A pause stops a whole process. So the client must have a process of its own, and the
		// operating system must be able to stop that process (live.CanStop).
		live.OwnProcess: inProcess || !live.CanStop,
		// The faults that send a signal or hit a task apply only to applications, and an application
		// never has a random run.
		live.Signals: true,
		live.Tasks:   true,
	}.Check(e.Forms()[0])
	if err != nil || inProcess {
		return err
	}
	return ProgramFaultError(e, subject.Program)
}

// ProgramFaultError returns nil if faults of kind k can affect the program p, and otherwise an
// error that gives the reason. Only clock faults are restricted. In general, they need an adapter
// that changes the program's clock on request, and declares so with protocol.CanSetClock.
func ProgramFaultError(k fault.Effect, p *subjects.Program) error {
	switch wall := k == fault.ClockOffset || k == fault.ClockJump; {
	case k.Info().Group != fault.ClockGroup || slices.Contains(p.Can, protocol.CanSetClock):
		return nil
	case wall && p.SetsWallClock():
		// An offset or a jump changes only the wall clock. For that, the weaker capability
		// protocol.CanSetWallClock is enough.
		return nil
	case wall && p.WallClockErr != nil:
		// The program cannot set its wall clock. But Lockproof may be able to offset that clock from
		// outside; see package faketime. The function p.WallClockErr returns
		// nil if that works, and otherwise the reason why not.
		return p.WallClockErr()
	}
	return fmt.Errorf("%w unless the program has the ability %q", errors.ErrUnsupported, protocol.CanSetClock)
}
