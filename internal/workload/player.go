package workload

import (
	"context"
	"errors"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/program"
)

// A Player plays the probes of one subject on this host. It owns the servers and processes that
// outlive a probe. Its methods other than Close must be safe for concurrent use.
type Player interface {
	// Play runs the probe s.Probe under the conditions of the Assignment. It returns the result, which
	// has not been checked yet. If Play returns an error, the result has what happened before the
	// error, or is nil.
	//
	// Play must set the result's fields Outcome and Scenario, as executor.Driver.Record does. It may
	// leave the result's Params.Profile nil, and package explore then sets it to the probe's profile.
	Play(ctx context.Context, s scenario.Scenario, a Assignment) (*executor.Result, error)
	// Lane returns the Lane in which the given probe must run.
	Lane(script.Probe) Lane
	// Close stops the player's servers and processes. No Play may be in progress.
	Close() error
}

// A Setting is what a Player is made from.
type Setting struct {
	// Subject is the subject of all of the player's probes.
	Subject subjects.Subject
	// Backend is the name of the backend on which the probes run.
	Backend string
	// Backends lists the available real backends. It includes Backend, unless Backend is simulated.
	Backends []backend.Kind
}

// An Assignment says which probe to play, and under which conditions. A worker, which is another
// process that plays probes, is told nothing else about a probe.
type Assignment struct {
	// Subject is the name of the subject under test. It is set only for a worker, which may serve
	// several subjects.
	Subject string
	// Probe is the probe to play.
	Probe script.Probe
	// Placement says which clients may use processes that have served other probes. For an
	// application, executor.Fresh, which is the zero value, also asks for a new server.
	Placement executor.Placement
	// Retries counts the earlier runs of the probe that ended without a verdict. A busy host may have
	// spoiled those runs. So each retry halves the number of probes that may run beside this one.
	Retries int
	// Sample is set if the run is part of a measurement of the subject. Explorer.Measure sets it.
	Sample bool
	// TriesSharing turns the assignment into a question: can one process host clients of several
	// probes at once? Player.Play then tests that instead of playing the probe. It returns no result,
	// and a nil error means yes. A player gets such an assignment only if its own workload asks the
	// question, so other players may ignore the field.
	TriesSharing bool
}

// A Lane is a class of probes that need the same resource. ServerLane and AloneLane restrict which probes
// may run side by side. The other lanes affect only the order of the probes.
type Lane int

// The lanes. The probes of LongLane, ServerLane and AloneLane are slow, so package explore does not
// wait for them before it shows a finding to the user.
const (
	// MainLane is for the probes that need nothing special.
	MainLane Lane = iota
	// ProcessLane is for the probes whose victim needs a process to itself.
	ProcessLane
	// LongLane is for the probes that last for many ttls.
	LongLane
	// ServerLane is for the probes that need a server to themselves, and must take turns at the same one.
	// For example, they restart a second server that the player keeps for such probes. They run one at
	// a time.
	ServerLane
	// AloneLane is for the probes that take all CPU time, or disturb the server that all probes
	// share. No probe of another lane runs beside them.
	AloneLane
)

// ErrNoServer is the error with which Player.Play answers no to Assignment.TriesSharing if the
// backend has no server. A process that hosts several clients cannot be killed to crash only one of
// them. So such a crash is imitated by cutting that client's connections to the server. Without a
// server there are no connections to cut, so each client needs a process of its own.
var ErrNoServer = errors.New("the backend has no server")

// ErrWrongKind means that the subject is not of the workload's kind, for example because the
// replicas of an application have no leader. If an error of Player.Play wraps it, the whole
// exploration ends. No findings are reported, because they would rest on a wrong assumption.
var ErrWrongKind = errors.New("the subject is of another kind")

// WrongKind returns an error with the text of err that wraps both err and ErrWrongKind.
func WrongKind(err error) error { return wrongKindError{err} }

type wrongKindError struct{ error }

func (e wrongKindError) Unwrap() []error { return []error{e.error, ErrWrongKind} }

// IsProgramError reports whether err says that a process of an adapter has failed.
func IsProgramError(err error) bool {
	_, ok := errors.AsType[*program.Error](err)
	return ok
}
