package world

import (
	"cmp"
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/filecall"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/subjects"
)

// LiveKinds is like fault.ParseEffects for a subject on a real backend: "all" and the groups select the faults that can be
// injected there. omitted has the others that they stand for.
func LiveKinds(faults string, k backend.Kind, subject subjects.Subject) (kinds, omitted []fault.Effect, err error) {
	lacks, err := Lacks(k, subject)
	if err != nil {
		return nil, nil, err
	}
	injectable := slices.DeleteFunc(fault.Effects(), func(kind fault.Effect) bool {
		return lacks.Check(fault.Forms(kind)[0]) != nil || scenario.LiveFaultError(kind, subject) != nil
	})
	kinds, err = fault.ParseEffects(faults, injectable)
	if err != nil {
		return nil, nil, err
	}
	meant, err := fault.ParseEffects(faults, fault.Effects())
	return kinds, slices.DeleteFunc(meant, func(kind fault.Effect) bool { return slices.Contains(kinds, kind) }), err
}

// Lacks returns what a subject lacks for faults on a backend, as far as that is known before it is opened.
func Lacks(k backend.Kind, subject subjects.Subject) (live.Lacks, error) {
	listed, err := fault.ParseEffects(cmp.Or(k.Faults, backend.LibraryFaults), fault.Effects())
	direct, own := !slices.Contains(listed, fault.Partition), External(subject)
	unseen := direct && !traceable(subject)
	return live.Lacks{
		live.Proxies:        direct,
		live.Outages:        direct,
		live.Link:           direct && own,
		live.Gate:           unseen,
		live.RequestLog:     unseen && own,
		live.WireProtocol:   direct && own,
		live.Duplicates:     own && !k.Protocol.Repeats(),
		live.Denials:        own && k.Protocol != live.HTTP1,
		live.ServerRestarts: k.Restarts == nil || !k.Restarts(),
		live.Failovers:      !slices.Contains(listed, fault.StoreFailover),
	}, err
}

// traceable reports whether the file calls of a subject can be traced on this host.
func traceable(s subjects.Subject) bool {
	return (s.Program != nil || s.Application != nil) && filecall.Available() == nil
}

// tracesFiles reports whether the requests of the run are the calls on its directory. Tracing slows a program down,
// so a benchmark or a random run does without, unless its faults need it.
func (l *Live) tracesFiles() bool {
	atCalls := func(f fault.Fault) bool { return f.AtRequest() || f.Effect == fault.Hold }
	needed := l.Scenario.Probe != nil || slices.ContainsFunc(l.Scenario.Plan, atCalls)
	return needed && l.directory != "" && traceable(l.Subject)
}
