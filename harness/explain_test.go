package harness

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/sim"
)

// Two holders overlap for a minute and keep polling. The steps must show only what led to the overlap.
func TestStepsEndAtViolation(t *testing.T) {
	const s = int64(time.Second)
	acquire := func(client int, at, grant int64) history.Event {
		e := history.Event{At: at, Client: client, Process: client, Lock: "k", Op: history.OpAcquire, Phase: history.Invoke}
		if grant > 0 {
			e.Phase, e.Grant = history.OK, grant
		}
		return e
	}
	r := &Result{History: history.Events{acquire(0, s, 0), acquire(1, s, 0), acquire(0, 2*s, 1), acquire(1, 3*s, 2),
		{At: 60 * s, Client: 0, Lock: "k", Grant: 1, Op: history.OpRelease, Phase: history.Invoke}}}
	r.Verdict.Properties = []linearizability.Property{{
		Name: linearizability.MutualExclusion, Verdict: linearizability.Violation, At: 3 * s, Lock: "k", Events: []int{2, 3, 4},
	}}
	var ops []StoreOp
	add := func(client int, at int64, op string) {
		ops = append(ops, StoreOp{From: time.Duration(at) - 1, To: time.Duration(at), Client: client, Op: op, Key: "k", Outcome: "done", Applied: op != "Get"})
	}
	add(0, s+1, "Get")
	add(1, s+2, "Get")
	add(2, s+3, "Get")    // an uninvolved client
	add(3, s+4, "Delete") // also uninvolved, but it is the cause
	add(0, 2*s, "Put")
	add(1, 3*s, "Put")
	add(1, 3*s, "Put")
	ops[len(ops)-1].Key = "unrelated"
	r.History = append(r.History, history.Event{At: 60 * s, Lock: "unrelated"})
	for i := range int64(50) {
		add(0, (4+i)*s, "Poll")
	}
	r.StoreOps = opsLeadingTo(r, ops)
	told := ""
	for _, step := range Steps(r) {
		told += step.String() + "\n"
	}
	for _, want := range []string{"c0  Get", "c1  Get", "c0  Put", "c1  Put", "(grant 1)", "(grant 2)", "releases grant 1", "c3  Delete"} {
		if !strings.Contains(told, want) {
			t.Errorf("%q is missing", want)
		}
	}
	for _, not := range []string{"Poll", "c2", "unrelated"} {
		if strings.Contains(told, not) {
			t.Errorf("%q is shown", not)
		}
	}
	if t.Failed() {
		t.Log(told)
	}
	if got := opsLeadingTo(&Result{}, ops); got != nil {
		t.Errorf("without a violation: %v", got)
	}
}

// A pause holds a write back until its call has timed out. The call's retry is another write.
func TestStepsShowWriteSentAfterItsCall(t *testing.T) {
	ops := []StoreOp{{From: 1, To: 20, Outcome: noResponse}, {From: 20, To: 30, Outcome: noResponse}}
	resolveInDoubt(ops, []sim.Write{{Called: 1, Sent: 21, At: 25}})
	if !ops[0].Late || ops[1].Applied {
		t.Errorf("%+v", ops)
	}
}

func TestStepsShowPauseOfEarlierHolder(t *testing.T) {
	pause := fault.Fault{Kind: fault.Pause, Target: 2, Start: time.Second, Duration: 20 * time.Second}
	bystander := fault.Fault{Kind: fault.Suspend, Target: 3, Duration: time.Minute}
	missed := fault.Fault{Kind: fault.TargetedCrash, Duration: time.Minute}
	steps := fmt.Sprint(Steps(overlapAt(28, pause, bystander, missed)))
	if !strings.Contains(steps, pause.String()) || strings.Count(steps, "fault:") != 1 || !strings.Contains(steps, "grant 1") {
		t.Error(steps)
	}
}
