package fault

import (
	"errors"
	"fmt"
	"slices"
)

// World is the environment in which a run takes place.
type World string

// The worlds.
const (
	// Sim is the deterministic simulator.
	Sim World = "sim"
	// LiveOneProcess is a real server with all clients in the harness's process.
	LiveOneProcess World = "live-one-process"
	// LiveLibrary is a real server with unmodified client libraries in the harness's process.
	LiveLibrary World = "live-library"
	// LiveProcesses is a real server with one process per client.
	LiveProcesses World = "live-processes"
)

// Injectable reports whether world w can inject faults of kind k. If not, reason explains why.
func Injectable(k Kind, w World) (ok bool, reason string) {
	if Describe(k).Kind == "" {
		return false, fmt.Sprintf("unknown fault %q", k)
	}
	if k.NeedsProtocol() && w == Sim {
		return false, "only the proxy of a real server answers with a protocol's error for contention"
	}
	switch w {
	case Sim:
		return true, ""
	case LiveOneProcess, LiveLibrary, LiveProcesses:
	default:
		return false, fmt.Sprintf("unknown world %q", w)
	}
	switch k {
	case ClockStop, ClockBack:
		return false, "the monotonic clock of a real process cannot be stopped or set back; only the simulator can do that"
	case ForeignRecord, RemoveRecord, RestoreRecord:
		return false, "a live run has no connection of its own to change records with; only the simulator can do that"
	case Suspend:
		return false, "a real host cannot be suspended for one client alone; only the simulator can do that"
	case LostWrite:
		return false, "a real server cannot be told to forget an acknowledged write; only the simulator can do that"
	case StaleRead:
		return false, "a real server cannot be told to serve stale reads; only the simulator can do that"
	}
	if w == LiveProcesses {
		return true, ""
	}
	switch k {
	case ClockOffset, ClockRate, ClockJump:
		if w == LiveLibrary {
			return false, "client libraries share the process's clock; only a lock that reads its Runtime's clock can be skewed"
		}
	case Pause, TargetedPause:
		return false, "clients in one process cannot be paused individually; each needs a process of its own"
	}
	return true, ""
}

// CheckInjectable returns an error that names each kind that a world cannot inject,
// with the reason, or nil if there is none.
func CheckInjectable(kinds []Kind, w World) error {
	var rejected []error
	for _, k := range kinds {
		if ok, reason := Injectable(k, w); !ok {
			rejected = append(rejected, fmt.Errorf("fault %s cannot be injected in world %s: %s", k, w, reason))
		}
	}
	return errors.Join(rejected...)
}

// Kinds returns the kinds that occur in the plan, each once, in the order of
// [Kinds]. Unknown kinds are left out.
func (p Plan) Kinds() []Kind {
	var found []Kind
	for _, k := range Kinds() {
		if slices.ContainsFunc(p, func(f Fault) bool { return f.Kind == k }) {
			found = append(found, k)
		}
	}
	return found
}
