package index

import (
	"fmt"

	"github.com/lockproof/lockproof/history"
)

// checkKind returns an error if a run of the given kind cannot have the operation op. The rules for
// that kind would ignore the operation. So a history of tasks whose header lacks the delivery could
// otherwise pass, although a task ran twice.
func checkKind(kind history.Kind, op history.Op) error {
	ofReplicas := kind == history.KindLeader || kind == history.KindTasks
	ofCalls := kind == history.KindRandom || kind == history.KindLibrary
	if !ofReplicas && !ofCalls {
		return nil // the kind is that of a further workload, which may record anything
	}
	allowed := true
	switch op {
	case history.OpWork:
		allowed = kind == history.KindLeader
	case history.OpSubmit, history.OpTask, history.OpDrain:
		allowed = kind == history.KindTasks
	case history.OpOutput, history.OpClaim, history.OpExit:
		allowed = ofReplicas
	default:
		if isCall := !op.OfProbe() || callNames[op] != "" || op == history.OpCancel; isCall {
			allowed = ofCalls
		}
	}
	if !allowed {
		return fmt.Errorf("a history of the kind %q has no %v", kind, op)
	}
	return nil
}
