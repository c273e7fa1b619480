package fault

import (
	"errors"
	"fmt"
)

// World is where a run takes place.
type World string

// The worlds.
const (
	// Sim is the deterministic simulator.
	Sim World = "sim"
	// SimPrograms is the simulator with programs as they are, which talk over connections.
	SimPrograms World = "sim-programs"
	// LiveOneProcess is a real server with all clients in the harness's process.
	LiveOneProcess World = "live-one-process"
	// LiveLibrary is a real server with client libraries as they are, which know
	// nothing of the harness, in its process.
	LiveLibrary World = "live-library"
	// LiveProcesses is a real server with each client in a process of its own.
	LiveProcesses World = "live-processes"
)

// Worlds returns every world, always in the same order.
func Worlds() []World { return []World{Sim, SimPrograms, LiveOneProcess, LiveLibrary, LiveProcesses} }

// Injectable reports whether a world can inject faults of a kind, and if not, why,
// in words for the user.
func Injectable(k Kind, w World) (ok bool, reason string) {
	if Describe(k).Kind == "" {
		return false, fmt.Sprintf("there is no fault %q", k)
	}
	switch w {
	case Sim:
		return true, ""
	case SimPrograms:
		return injectableIntoPrograms(k)
	case LiveOneProcess, LiveLibrary, LiveProcesses:
	default:
		return false, fmt.Sprintf("there is no world %q", w)
	}
	if len(Describe(k).Moments) > 0 {
		return false, "a real run cannot strike at a chosen moment of a request; only the simulator can"
	}
	switch k {
	case ClockStop, ClockBack:
		return false, "the monotonic clock of a real process cannot be stopped or set back; only the simulator can do that"
	case ForeignRecord, RemoveRecord, RestoreRecord:
		return false, "a live run has no connection of its own to change records with; only the simulator can do that"
	case Suspend:
		return false, "a real machine cannot be suspended for one client alone; only the simulator can do that"
	case LostWrite:
		return false, "a real server cannot be told to forget an acknowledged write; only the simulator can do that"
	case StaleRead:
		return false, "a real server cannot be told to answer from the past; only the simulator can do that"
	}
	if w == LiveProcesses {
		return true, ""
	}
	switch k {
	case ClockOffset, ClockRate, ClockJump:
		if w == LiveLibrary {
			return false, "a client library reads the clock of its process, which is that of all clients; only a lock that asks its Runtime can have one of its own"
		}
	case Pause:
		return false, "clients in one process cannot be paused one by one; each needs a process of its own"
	}
	return true, ""
}

func injectableIntoPrograms(k Kind) (ok bool, reason string) {
	switch k {
	case DuplicateRequest:
		return false, "a connection delivers every byte once"
	case Throttle, Refuse, StaleRead:
		return false, "what the server answers is its own affair"
	case ForeignRecord, RemoveRecord, RestoreRecord:
		return false, "the records are those of the server, which the simulator does not know"
	}
	return true, ""
}

// CheckInjectable returns an error that names each kind that a world cannot inject,
// with the reason, or nil if there is none.
func CheckInjectable(kinds []Kind, w World) error {
	var refused []error
	for _, k := range kinds {
		if ok, reason := Injectable(k, w); !ok {
			refused = append(refused, fmt.Errorf("fault %s cannot be injected in world %s: %s", k, w, reason))
		}
	}
	return errors.Join(refused...)
}

// Kinds returns the kinds that occur in the plan, each once, in the order of
// [Kinds]. Unknown kinds are left out.
func (p Plan) Kinds() []Kind {
	var found []Kind
	for _, k := range Kinds() {
		for _, f := range p {
			if f.Kind == k {
				found = append(found, k)
				break
			}
		}
	}
	return found
}
