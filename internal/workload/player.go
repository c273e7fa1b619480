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
	// Play runs the probe s.Probe as a says, and returns the record of the run, which has not been
	// checked yet. The record must have an Outcome and a Scenario, as one from Driver.Record does.
	// If its Params have no profile, package explore adds that of the probe. With an error, the
	// record has what happened until then, or is nil.
	Play(ctx context.Context, s scenario.Scenario, a Assignment) (*executor.Result, error)
	// Lane returns the lane that a probe needs.
	Lane(script.Probe) Lane
	// Workers returns how many probes like s.Probe may run side by side against a real server, if
	// their clients are placed as at says.
	Workers(s scenario.Scenario, at executor.Placement) int
	// Isolated reports whether every probe starts a real server and new processes of its own. Such a
	// player must itself delay a probe while the host is busy, because it is given all of its
	// Workers at once. Other players begin with a few probes, and get more as those run smoothly.
	Isolated() bool
	// StopIdle stops the clients that earlier probes have left for reuse.
	StopIdle()
	// Close stops the player's servers and processes. No Play may be in progress.
	Close() error
}

// A Setting is what a Player is made from.
type Setting struct {
	// Subject is the subject of all of the player's probes.
	Subject subjects.Subject
	// Backend is the name of the backend on which the probes run.
	Backend string
	// Backends contains that backend, unless it is simulated.
	Backends []backend.Kind
	// Busy reports whether the host has no CPU time to spare. It is not safe for concurrent use.
	Busy func() bool
}

// An Assignment says which probe to play, and beside how many others. It is all that a worker in
// another process is told about a probe.
type Assignment struct {
	// Subject is the name of the victim's subject. It is set only for a worker in another process.
	Subject string
	// Probe is the probe to play.
	Probe script.Probe
	// Placement says which clients may use processes that have served other probes.
	Placement executor.Placement
	// Lane is the lane in which the probe runs.
	Lane Lane
	// Retries counts the earlier runs of the probe that decided nothing. Each halves the number of
	// probes beside which this one may run, because their load may have been the reason.
	Retries int
	// Samples is 0, unless the run is part of a measurement. It is then the number of runs in that
	// measurement.
	Samples int
	// TriesSharing asks the player not to play the probe, but to try out whether the clients of
	// different probes can share processes. Play then returns no record, and a nil error means that
	// they can. A player gets such an assignment only if its own workload asks for it.
	TriesSharing bool
}

// A Lane is a class of probes that need the same resource. Each lane has its own limit on how many
// probes run side by side.
type Lane int

// The lanes. The probes from LongLane on are slow, so a finding is announced without waiting for
// them.
const (
	// MainLane is for the probes that need nothing special.
	MainLane Lane = iota
	// ProcessLane is for the probes whose victim needs a process to itself.
	ProcessLane
	// LongLane is for the probes that last for many leases.
	LongLane
	// ServerLane is for the probes that disturb a server which only this lane uses. They run one at
	// a time.
	ServerLane
	// AloneLane is for the probes that take all CPU time, or disturb the server that all probes
	// share. No probe of another lane runs beside them.
	AloneLane
	// Lanes is the number of lanes.
	Lanes
)

const (
	// WorkersPerCPU is how many probes with a lease of one second can run on one CPU against a real
	// server, if their clients have processes of their own. Such probes mostly wait.
	WorkersPerCPU = 8
	// MaxWorkers is the most probes that run side by side on one server. It bounds the connections
	// to that server.
	MaxWorkers = 96
)

// ErrNoServer is the answer to Assignment.TriesSharing for a backend without a server. Clients
// cannot share a process then, because only the end of its process looks like a client's crash.
var ErrNoServer = errors.New("the backend has no server")

// ErrWrongKind is wrapped by an error of Player.Play which shows that the subject is not of the
// workload's kind, for example because the replicas of an application have no leader. It ends the
// run without a summary, because the findings so far rest on a wrong assumption.
var ErrWrongKind = errors.New("the subject is of another kind")

// WrongKind returns an error with the text of err that wraps both err and ErrWrongKind.
func WrongKind(err error) error { return wrongKind{err} }

type wrongKind struct{ error }

func (e wrongKind) Unwrap() []error { return []error{e.error, ErrWrongKind} }

// IsProgramError reports whether err says that a process of an adapter has failed.
func IsProgramError(err error) bool {
	_, ok := errors.AsType[*program.Error](err)
	return ok
}
