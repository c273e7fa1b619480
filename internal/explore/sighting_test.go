package explore

import (
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// firesAt returns the event with which a fault fires.
func firesAt(at time.Duration, f fault.Fault) history.Event {
	return history.Event{At: int64(at), Client: f.Target, Op: history.OpFault, Phase: history.Invoke, Fault: &f}
}

// overlapFrom returns a checked run of 9s with a partition at 5s. c0 works throughout, and c1 from the given time on.
func overlapFrom(t *testing.T, rivalFrom time.Duration) *executor.Result {
	cut := fault.Fault{Effect: fault.Partition}
	r := &executor.Result{History: history.Events{firesAt(5*time.Second, cut)}}
	profile := history.Profile{Work: history.Work{Every: history.Duration(100 * time.Millisecond)}}
	r.Params = history.Params{Kind: history.KindLeader, TTL: time.Second, End: 9 * time.Second, Clients: 2, Profile: &profile}
	r.Scenario.Probe = &script.Probe{Script: "in-turn", Point: script.Point{Step: "leader"}, Fault: cut, Profile: profile}
	for client, from := range []time.Duration{time.Millisecond, rivalFrom} {
		r.History = append(r.History, history.Event{At: int64(from), Client: client, Op: history.OpStart, Phase: history.Info})
		for at := from; at < r.Params.End; at += 100 * time.Millisecond {
			r.History = append(r.History, history.Event{At: int64(at), Client: client, Op: history.OpWork, Phase: history.Info})
		}
	}
	historytest.Sort(r.History)
	Check(t.Context(), r)
	return r
}

func TestInterruptKeepsAnOverlapThatIsStillGoingOn(t *testing.T) {
	const ago = 2300 * time.Millisecond
	for rivalFrom, want := range map[time.Duration]int{time.Second: 1, 7 * time.Second: 0} {
		r := overlapFrom(t, rivalFrom)
		r.Interrupt(r.Params.End - ago)
		Check(t.Context(), r)
		if len(Findings(r)) != want {
			t.Errorf("c1 works from %s: symptoms %+v", rivalFrom, r.Verdict.Symptoms)
		}
	}
}

// The time of the symptom is the end of the overlap, which comes after the fault in both cases. Even if that fault
// is not to blame, the finding names a probe that has it, and so must not say that there was none.
func TestFaultIsBlamedOnlyIfTheOverlapBeganAfterIt(t *testing.T) {
	for rivalFrom, want := range map[time.Duration]string{time.Second: "A replica works without the lock", 6 * time.Second: "A partition"} {
		r := overlapFrom(t, rivalFrom)
		all := Findings(r)
		if len(all) != 1 || !strings.HasPrefix(all[0].Title, want) || strings.Contains(all[0].Title, "no fault") {
			t.Fatalf("want %q, got %+v of %+v", want, all, r.Verdict)
		}
		if s := all[0].Symptom; (s.At < 5*time.Second) != (rivalFrom < 5*time.Second) {
			t.Errorf("%s: the story ends at %s", all[0].Title, s.At)
		}
	}
}

func TestLaterFaultIsInNoName(t *testing.T) {
	reset := fault.Fault{Effect: fault.ResetReply, Nth: 1}
	pause := fault.Fault{Effect: fault.Pause}
	crash := fault.Fault{Effect: fault.Crash, Target: 2}
	sigterm := fault.Fault{Effect: fault.Terminate}
	twoFaults := script.Probe{Script: "A.acquire", Fault: reset, Second: script.Second{Index: 1, Fault: reset}}
	ofTask := script.Probe{Script: "in-turn", Point: script.Point{Step: "work"}, Fault: pause, Reaction: "terminate"}
	for _, c := range []struct {
		kind          history.Kind
		probe         script.Probe
		before, after []fault.Fault
		want          string
	}{
		{history.KindLibrary, twoFaults, nil, nil, "A.acquire/no-fault/"},
		{history.KindLibrary, twoFaults, nil, []fault.Fault{reset, reset}, "A.acquire/no-fault/"},
		{history.KindLibrary, twoFaults, []fault.Fault{reset}, []fault.Fault{reset}, "acquire/interrupted/"},
		{history.KindLibrary, twoFaults, []fault.Fault{reset, reset}, nil, "second-fault/interrupted/"},
		{history.KindTasks, ofTask, nil, []fault.Fault{pause, sigterm}, "task/no-fault/"},
		{history.KindTasks, ofTask, []fault.Fault{crash}, []fault.Fault{pause, sigterm}, "task/crashed/"},
		{history.KindTasks, ofTask, []fault.Fault{pause}, []fault.Fault{sigterm}, "task/late/"},
		{history.KindTasks, ofTask, []fault.Fault{pause, sigterm}, nil, "task/canceled/"},
	} {
		e := testEngine()
		r := e.resultOf(c.probe, verdict.Symptom{Kind: verdict.TwoHolders, At: 2})
		r.Params.Kind = c.kind
		r.Params.Profile = &history.Profile{}
		r.History = nil
		for _, f := range c.before {
			r.History = append(r.History, firesAt(1, f))
		}
		for _, f := range c.after {
			r.History = append(r.History, firesAt(3, f))
		}
		e.addResult(r)
		if f := e.summarize().Findings[0]; !strings.HasPrefix(f.ID, c.want) || c.before == nil && strings.Count(f.ID, "/") > 2 {
			t.Errorf("after %v and before %v: %s (%s), want %s", c.before, c.after, f.ID, f.Title, c.want)
		}
	}
}
