package harness

import (
	"cmp"
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/subjects"
)

// LiveKinds is like fault.ParseKinds for a subject on a real backend: "all" and the groups select the faults that can be
// injected there. omitted has the others that they stand for.
func LiveKinds(faults string, k backend.Kind, subject subjects.Subject) (kinds, omitted []fault.Kind, err error) {
	listed, err := fault.ParseKinds(cmp.Or(k.Faults, backend.LibraryFaults))
	if err != nil {
		return nil, nil, err
	}
	injectable := slices.DeleteFunc(fault.Kinds(), func(kind fault.Kind) bool {
		return !backendAllows(kind, k, listed, subject) || !subjectAllows(kind, k, subject)
	})
	kinds, err = fault.ParseKindsAmong(faults, injectable)
	if err != nil {
		return nil, nil, err
	}
	meant, err := fault.ParseKindsAmong(faults, fault.Kinds())
	return kinds, slices.DeleteFunc(meant, func(kind fault.Kind) bool { return slices.Contains(kinds, kind) }), err
}

// backendAllows reports whether a backend, which lists some faults as its own, has what a kind of fault needs.
func backendAllows(kind fault.Kind, k backend.Kind, listed []fault.Kind, subject subjects.Subject) bool {
	proxied, group := slices.Contains(listed, fault.Partition), fault.Describe(kind).Group
	switch {
	case group == fault.Clock || group == fault.Process || slices.Contains(perRequestFaults, kind):
		return true
	case group == fault.Targeted: // these need a proxy or a store that sees the requests
		return proxied || !hasOwnClient(subject)
	case kind == fault.StoreDown:
		return proxied
	case kind == fault.StoreRestart:
		return k.Restarts != nil && k.Restarts()
	}
	return slices.Contains(listed, kind)
}

// subjectAllows reports whether a kind of fault can reach the clients of a subject.
func subjectAllows(kind fault.Kind, k backend.Kind, subject subjects.Subject) bool {
	if !hasOwnClient(subject) {
		ok, _ := fault.Injectable(kind, fault.LiveOneProcess)
		return ok && !kind.NeedsProtocol()
	}
	if ok, _ := k.Protocol.Injectable(kind); !ok {
		return false
	}
	if subject.Program == nil {
		ok, _ := fault.Injectable(kind, fault.LiveLibrary)
		return ok
	}
	ok, _ := fault.Injectable(kind, fault.LiveProcesses)
	stoppable := live.CanStop || kind != fault.Pause && kind != fault.TargetedPause
	return ok && stoppable && scenario.ProgramFaultError(kind, subject.Program) == nil
}

// hasOwnClient reports whether a subject reaches the server by itself, and not through a lock.Store of the harness.
func hasOwnClient(subject subjects.Subject) bool { return subject.RealServer || subject.Program != nil }
