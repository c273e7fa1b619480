package index

import (
	"fmt"

	"github.com/lockproof/lockproof/history"
)

// checkKind returns an error if a run of the given kind cannot have the operation op. Without this
// check, the rules for that kind would silently ignore the operation. For example, a history of
// tasks whose header lacks contract.delivery is taken for another kind. It could then pass although
// a task ran twice.
func checkKind(kind history.Kind, op history.Op) error {
	ofReplicas := kind == history.KindLeader || kind == history.KindTasks
	ofCalls := kind == history.KindRandom || kind == history.KindLibrary
	if !ofReplicas && !ofCalls {
		return nil // a workload that this package does not know may record anything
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
		if isCall := !op.OfProbe() || callNames[op] != "" || op == history.OpCancel || op == history.OpExpect; isCall {
			allowed = ofCalls
		}
	}
	if !allowed {
		return fmt.Errorf("a history of the kind %q has no %v", kind, op)
	}
	return nil
}
