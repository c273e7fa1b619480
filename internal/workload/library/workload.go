package library

// This file connects the package to package explore, by implementing the interfaces
// workload.Workload and workload.Player. The latter is implemented by the type labs. Each probe runs
// in an executor.Lab, which owns a server and the clients' processes.

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/library/race"
)

// Workload is the workload.Workload for a lock library. Its method Explore is in plan.go, Name and
// Trace are in name.go, and Title is in name_title.go.
type Workload struct{ workload.Defaults }

// Kind returns the kind of a library's runs.
func (Workload) Kind() history.Kind { return history.KindLibrary }

// Takes reports whether the subject's lock can be called directly, in Go or through an adapter.
func (Workload) Takes(subject subjects.Subject) bool { return subject.Application == nil }

// NewPlayer returns a workload.Player whose probes share a server, and reuse processes where they
// can.
func (Workload) NewPlayer(s workload.Setting) workload.Player {
	l := labs{subject: s.Subject, lab: &executor.Lab{Backends: s.Backends}}
	kind, _ := backend.Find(s.Backends, s.Backend) // if the backend is unknown, the first probe says so
	// Some probes disturb their server, for example by restarting it. Give them a second server, so
	// that they do not affect the probes that run beside them. Only a backend whose server Lockproof
	// starts by itself can have a second one. kind.Restarts tells whether that is so, because
	// Lockproof can restart only a server that it has started.
	if kind.Restarts != nil && kind.Restarts() {
		l.serverLab = &executor.Lab{Backends: s.Backends}
	}
	return l
}

// labs is the workload.Player of a library.
type labs struct {
	subject subjects.Subject
	// lab has the server and the processes of most probes.
	lab *executor.Lab
	// serverLab, if set, has a second server for the probes that disturb their server. Without it,
	// those probes must wait until no others are running.
	serverLab *executor.Lab
}

func (l labs) Play(ctx context.Context, s scenario.Scenario, a workload.Assignment) (*executor.Result, error) {
	if a.TriesSharing && l.subject.Program != nil {
		return nil, l.trySharing(ctx, s)
	}
	lab := l.lab
	if l.serverLab != nil && disturbsServer(*s.Probe) {
		lab = l.serverLab
	}
	if s.Probe.Race != "" {
		return race.Play(ctx, lab, l.subject, s)
	}
	return Play(ctx, lab, l.subject, s, a.Placement, a.Sample)
}

func (l labs) Lane(p script.Probe) workload.Lane {
	// If a lease is declared permanent, the script Crashed waits long for a takeover that should not come.
	watches := p.Script == script.Crashed && l.subject.Contract.Lease == history.Permanent
	switch {
	case strings.HasPrefix(p.Script, script.Marathon) || watches:
		return workload.LongLane
	case disturbsServer(p) && l.serverLab != nil:
		return workload.ServerLane
	case disturbsServer(p) || strings.HasSuffix(p.Script, "burst"):
		// In a burst script, the clients call the lock as fast as they can, which takes all CPU time.
		return workload.AloneLane
	case needsOwn(p):
		return workload.ProcessLane
	}
	return workload.MainLane
}

func (l labs) Close() error {
	if l.serverLab == nil {
		return l.lab.Close()
	}
	return errors.Join(l.lab.Close(), l.serverLab.Close())
}

// trySharing returns nil if one process of the adapter can host clients of several probes at once.
// There are two conditions:
//   - The backend has a server. The crash of one client in a shared process is imitated by cutting
//     its connections to the server, which is impossible without one.
//   - Each client keeps using its own proxy after another client in the same process has
//     connected. An adapter that keeps its connection in a global variable fails this test.
//
// trySharing starts one set of clients, and then a second set beside it. The error wraps
// executor.ErrSetup only if the first set fails to start. Any later failure merely shows that the
// processes cannot be shared.
func (l labs) trySharing(ctx context.Context, s scenario.Scenario) error {
	first := executor.RunSpec{Subject: l.subject, Scenario: s, Placement: executor.Shared}
	second := first
	second.Play = func(*executor.Driver) error { return nil }
	var started, hasServer bool
	// While the first set of clients exists, start a second set in the same processes. Then warm up
	// the first set. The warm-up fails if one of its clients no longer sends its requests through its
	// own proxy.
	first.Play = func(d *executor.Driver) error {
		started = true
		hasServer = d.HasServer()
		return errors.Join(l.lab.Run(ctx, second), d.WarmUp(0, script.Victim, script.Contender, script.Observer))
	}
	err := l.lab.Run(ctx, first)
	switch {
	case err == nil && hasServer:
		return nil
	case err == nil:
		err = workload.ErrNoServer
	case started:
		err = errors.New(err.Error()) // keep the text, but do not wrap ErrSetup
	}
	l.lab.StopIdle()
	return err
}

func disturbsServer(p script.Probe) bool {
	if p.Race == "" {
		return p.Fault.Target == fault.Store
	}
	r, err := racefile.Parse([]byte(p.Race)) // playing the race reports an error
	return err == nil && slices.ContainsFunc(r.Steps, func(s racefile.Step) bool { return s.Fault.Target == fault.Store })
}

// needsOwn reports whether p cannot share its processes or its server with other probes.
func needsOwn(p script.Probe) bool {
	wholeProcess := p.Fault.Impact() == fault.Skews || p.Fault.Impact() == fault.Pauses
	// A probe with the reaction script.Long also needs processes of its own, because the function Play
	// starts new ones for it.
	return disturbsServer(p) || wholeProcess || p.Reaction == script.Long
}
