package workload

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Times are in tenths of a second. The lease is 10, a task takes 3, and the fault begins at 60.
func TestLostTaskIsNotBlamedOnLaterFault(t *testing.T) {
	const unit = 100 * time.Millisecond
	for text, blamed := range map[string]bool{
		"submit! c0 19 Task=a":                                              false,
		"task! c0 20- Task=a":                                               false,
		"submit! c0 55 Task=a":                                              true,
		"submit! c0 19 Task=a; task! c0 59- Task=a":                         true,
		"submit! c0 19 Task=a; request! c0 59 Task=a Claims":                true,
		"submit! c0 18 Task=b; submit! c0 19 Task=a; task! c0 55-58 Task=b": true,
		"task! c0 20- Task=a; stall c-1 21-58":                              true,
	} {
		p, h := historytest.Parse("start! c0 1; " + text + "; cut! c0 60-70; drain! c0 100-300")
		for i := range h {
			h[i].At *= int64(unit)
		}
		for i, s := range p.Stalls {
			p.Stalls[i] = history.Stall{From: s.From * unit, To: s.To * unit}
		}
		p.Kind = history.KindTasks
		p.TTL = 10 * unit
		p.Profile = &history.Profile{Lease: history.Duration(p.TTL), Takeover: history.Duration(p.TTL)}
		p.Profile.Work.Tasks = history.TaskProfile{Ends: true, Length: history.Duration(3 * unit)}
		r := &executor.Result{}
		r.Params = p
		r.History = h
		r.Scenario.Probe = &script.Probe{Fault: fault.Fault{Effect: fault.Partition}}
		sighted, _ := FirstSighting(r, verdict.Symptom{Kind: verdict.TaskLost, Task: "a", At: 300 * unit})
		if got := sighted.Scenario.Probe.HasFault(); got != blamed {
			t.Errorf("%s: the fault is blamed: %v, want %v", text, got, blamed)
		}
	}
}

// After the first drain, the script kills c1 while c1 has the task. The probe's partition plays no part.
func TestTaskLostInFinalKillIsBlamedOnCrash(t *testing.T) {
	for task, want := range map[string]fault.Effect{
		"task! c1 109- Task=a": fault.Crash,
		"task! c0 109- Task=a": fault.Partition,
		"task! c1 108- Task=a; request! c1 109 Task=a Acknowledges": fault.Partition,
	} {
		r := &executor.Result{}
		r.Params, r.History = historytest.Parse("cut! c0 60-70; drain! c0 100-101; " + task + "; fault! c1 110-110; drain! c0 120-300")
		for i, e := range r.History {
			if e.Op == history.OpFault && e.Fault == nil {
				r.History[i].Fault = &fault.Fault{Effect: fault.Crash, Target: 1}
			}
		}
		r.Params.Kind = history.KindTasks
		r.Params.TTL = time.Second
		r.Params.Profile = &history.Profile{Work: history.Work{Tasks: history.TaskProfile{Ends: true}}}
		r.Scenario.Probe = &script.Probe{Fault: fault.Fault{Effect: fault.Partition}}
		sighted, _ := FirstSighting(r, verdict.Symptom{Kind: verdict.TaskLost, Task: "a", Client: 1, At: 300})
		if got := sighted.Scenario.Probe.Fault.Effect; got != want {
			t.Errorf("%s: got %s, want %s", task, got, want)
		}
	}
}
