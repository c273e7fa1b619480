package explore

import (
	"context"
	"errors"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/faultinfo"
	"github.com/lockproof/lockproof/internal/faulttable"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/library"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

// labs are where the probes of a subject run.
type labs struct {
	subject subjects.Subject
	lab     *executor.Lab
	// serverLab, if set, has a second server, whose faults need not wait for the other probes.
	serverLab *executor.Lab
	// replicas is set if the subject is an application, whose probes each have a Lab of their own.
	replicas *replica.Limiter
}

func newLabs(subject subjects.Subject, backendName string, backends []backend.Kind) labs {
	l := labs{subject: subject, lab: &executor.Lab{Backends: backends}}
	kind, _ := backend.Find(backends, backendName) // the first probe reports an error
	if subject.Application != nil {
		l.replicas = &replica.Limiter{Busy: BusyHost()}
	} else if kind.Restarts != nil && kind.Restarts() { // so each Lab starts its own
		l.serverLab = &executor.Lab{Backends: backends}
	}
	return l
}

func (l labs) close() error {
	if l.serverLab == nil {
		return l.lab.Close()
	}
	return errors.Join(l.lab.Close(), l.serverLab.Close())
}

// play runs and checks the probe of s. With an error, the result is of what happened until then, or nil.
func (l labs) play(ctx context.Context, s scenario.Scenario, a assignment) (r *executor.Result, err error) {
	switch {
	case a.TriesSharing && l.subject.Program != nil:
		err = l.trySharing(ctx, s)
	case l.replicas != nil:
		r, err = PlayApplication(ctx, l.subject.Application, s, l.lab.Backends, l.replicas)
	case l.serverLab != nil && disturbsServer(*s.Probe):
		r, err = library.Play(ctx, l.serverLab, l.subject, s, a.Placement, a.Samples > 0)
	default:
		r, err = library.Play(ctx, l.lab, l.subject, s, a.Placement, a.Samples > 0)
	}
	if r != nil {
		judge(ctx, r)
	}
	return r, err
}

func (l labs) laneOf(p script.Probe) lane {
	switch {
	case l.replicas != nil:
	case strings.HasPrefix(p.Script, script.Marathon):
		return longLane
	case disturbsServer(p) && l.serverLab != nil:
		return serverLane
	case disturbsServer(p) || strings.HasSuffix(p.Script, "burst"):
		return aloneLane
	case needsOwn(p):
		return processLane
	}
	return mainLane
}

func disturbsServer(p script.Probe) bool { return p.Fault.Target == fault.Store }

// needsOwn reports whether the fault of p needs a process or the server to itself.
func needsOwn(p script.Probe) bool {
	wholeProcess := faultinfo.Impact(p.Fault) == faulttable.Skews || faultinfo.Impact(p.Fault) == faulttable.Pauses
	return disturbsServer(p) || wholeProcess || p.Reaction == script.Long
}
