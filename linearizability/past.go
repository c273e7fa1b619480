package linearizability

import "github.com/lockproof/lockproof/history"

// streamValidator remembers enough about discarded events for a Stream to reject the same
// malformed histories as Validate.
type streamValidator struct {
	discarded idMap // grants
	byProcess idMap
	processes []processState
	crashes   []int32 // of each client
}

type processState struct {
	client  int32
	crashes int32 // of its client when it began
	ended   bool  // an acquire or a release ended with info
}

// add records event i of the whole history. It returns an error if the event contradicts an
// earlier one, and reports whether it refers to a discarded grant.
func (s *streamValidator) add(i int, e *history.Event) (over bool, err error) {
	invalid := e.Process < 0 || e.Grant < 0 || e.Client < 0 || e.Client >= history.MaxClients // reported with its part
	if invalid || e.Op == history.OpTamper || e.Op == history.OpTasks {
		return false, nil
	}
	for len(s.crashes) <= e.Client {
		s.crashes = append(s.crashes, 0)
	}
	at, known := s.byProcess.get(int64(e.Process))
	if !known {
		at = int32(len(s.processes))
		s.byProcess.put(int64(e.Process), at)
		s.processes = append(s.processes, processState{client: int32(e.Client), crashes: s.crashes[e.Client]})
	}
	p := &s.processes[at]
	switch {
	case int(p.client) != e.Client:
		return false, malformed(i, e, "process %d belongs to c%d", e.Process, p.client)
	case p.crashes != s.crashes[e.Client] && e.Op != history.OpRead && e.Op != history.OpWrite:
		return false, malformed(i, e, "process %d has crashed", e.Process)
	case p.ended && e.Op == history.OpAcquire && e.Phase == history.Invoke:
		return false, malformed(i, e, "process %d ended with an info; the client must continue as a new process", e.Process)
	case e.Op == history.OpCrash:
		s.crashes[e.Client]++
	case e.Phase == history.Info && (e.Op == history.OpAcquire || e.Op == history.OpRelease):
		p.ended = true
	}
	if e.Op == history.OpCrash {
		return false, nil // it may name any grant
	}
	if _, over = s.discarded.get(e.Grant); over && e.Op == history.OpAcquire {
		return false, malformed(i, e, "grant %d already exists", e.Grant)
	}
	return over, nil
}

// discard records the grants that are in one part but not in the next.
func (s *streamValidator) discard(before, next *index) {
	for i := range before.grants {
		id := before.grants[i].id
		if _, kept := next.byGrant.get(id); !kept {
			s.discarded.put(id, 0)
		}
	}
}
