package world

// This file works out which faults can be injected into a subject on a real backend. It does so
// without opening the backend.

import (
	"cmp"
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/live/trace"
	"github.com/lockproof/lockproof/internal/subjects"
)

// LiveKinds parses a value of the flag --faults, for a run of the subject on the real backend k. It
// returns the kinds of faults that the run is to inject.
//
// In the flag, the word "all" or the name of a group, such as "network", stands for several kinds.
// Of those, LiveKinds selects only the kinds that can be injected in this run. The kinds that it
// leaves out are its second result, so that a report can say what was not tested. A kind that the
// flag names explicitly is always selected.
func LiveKinds(faults string, k backend.Kind, subject subjects.Subject) (kinds, omitted []fault.Effect, err error) {
	lacks, err := Lacks(k, subject)
	if err != nil {
		return nil, nil, err
	}
	injectable := slices.DeleteFunc(fault.Effects(), func(kind fault.Effect) bool {
		// Check takes a fault and not a kind of fault, so pass it an example of the kind.
		return lacks.Check(kind.Forms()[0]) != nil || scenario.LiveFaultError(kind, subject) != nil
	})
	kinds, err = fault.ParseEffects(faults, injectable)
	if err != nil {
		return nil, nil, err
	}
	meant, err := fault.ParseEffects(faults, fault.Effects())
	return kinds, slices.DeleteFunc(meant, func(kind fault.Effect) bool { return slices.Contains(kinds, kind) }), err
}

// Lacks returns the facilities that are missing in a run of the subject on backend k. A facility is
// something that a fault needs, such as a proxy or a server that can be restarted. Lacks does not
// open the backend, so a fault that seems possible here may still be refused later.
func Lacks(k backend.Kind, subject subjects.Subject) (live.Lacks, error) {
	listed, err := fault.ParseEffects(cmp.Or(k.Faults, backend.LibraryFaults), fault.Effects())
	// k.Faults includes Partition only if the backend has a network. Without a network there is no
	// proxy, and the clients reach the backend directly.
	direct := !slices.Contains(listed, fault.Partition)
	// An external subject makes its own requests, instead of calling a lock.Store of the world.
	own := External(subject)
	// A backend without a network may keep its locks in files. The system calls that a child
	// process makes on those files can be traced, and then take the place of requests. The variable
	// unseen is true if there is neither a proxy nor such tracing.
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
		live.Replacements:   !slices.Contains(listed, fault.StoreReplace),
	}, err
}

// traceable reports whether the system calls that a subject makes on files can be traced on this
// host. Only a child process can be traced.
func traceable(s subjects.Subject) bool {
	return (s.Program != nil || s.Application != nil) && trace.Available() == nil
}

// tracesFiles reports whether this world traces the system calls that its clients make on the
// lock's files in l.directory, and treats those calls as requests.
func (l *Live) tracesFiles() bool {
	atCalls := func(f fault.Fault) bool { return f.AtRequest() || f.Effect == fault.Hold }
	// Tracing slows a program down. So a run other than a probe is traced only if one of its faults
	// needs to see requests: a fault that is aimed at a request, or fault.Hold, which holds
	// requests back.
	needed := l.Scenario.Kind.IsProbe() || slices.ContainsFunc(l.Scenario.Plan, atCalls)
	return needed && l.directory != "" && traceable(l.Subject)
}
