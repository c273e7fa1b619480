package tasks

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
)

func TestRequeueIsMeasuredAndRaced(t *testing.T) {
	for name, c := range map[string]struct{ requests, step, races string }{
		"single commands": {
			"ZRANGE leased -> [a]; ZREM leased b -> 1; ZREM leased a -> 1; RPUSH ready a -> 1; RPOP ready -> a",
			"ZRANGE: leased -> orphan\nZREM: leased a\nRPUSH: ready a",
			"requeue/1/delay-reply/brief requeue/2/delay-request/brief requeue/3/delay-request/brief",
		},
		"a transaction": {
			"GET lease a -> nil; MULTI -> OK; DEL b -> QUEUED; EXEC -> [1]; MULTI -> OK; RPUSH ready a -> QUEUED; EXEC -> [1]",
			"GET: lease a\nEXEC: , after RPUSH: ready a",
			"requeue/1/delay-request/brief requeue/2/delay-request/brief",
		},
		"only a claim": {"RPOP ready -> a", "", ""},
	} {
		_, h := historytest.Parse("task! c0 30- Task=a; exit! c0 40 info; task! c2 90-95 Task=a")
		r := &executor.Result{History: h, Firings: []sim.Firing{{Fault: fault.Fault{Effect: fault.Crash}, At: 40}}}
		r.Params.TTL = time.Second
		r.Params.Profile = new(history.Profile)
		// A busy replica claims a task right after an acknowledgment, which then looks like a part of the claim.
		r.Params.Profile.Work.Tasks = history.TaskProfile{Claim: "ZREM: leased a\nRPOP: ready", Ack: "ZREM: leased a"}
		for i, line := range strings.Split(c.requests, "; ") {
			text, reply, _ := strings.Cut(line, " -> ")
			at := time.Duration(50 + i)
			r.Requests = append(r.Requests, wire.Request{Op: strings.Fields(text)[0], Text: text, Reply: reply, Sent: at, Answered: at})
		}
		step := measureRequeue(r)
		r.Params.Profile.Work.Tasks.Requeue = step
		var races []string
		for _, p := range Probes(r.Params) {
			if p.Point.Step == Requeue && p.Fault.Effect != fault.Crash {
				races = append(races, p.Name())
			}
		}
		if step != c.step || !slices.Equal(races, strings.Fields(c.races)) {
			t.Errorf("%s: got the step %q and the races %q", name, step, races)
		}
	}
}

func TestRaceIsBlamedOnlyForTheExtraRun(t *testing.T) {
	r := new(executor.Result)
	r.Scenario.Probe = new(probeAtRequest(fault.DelayReply, script.Point{Step: Requeue, Index: 1}))
	for lacks, want := range map[string]string{"": "A late reply while", "exactly-once delivery": "A crash during a task"} {
		if title, _ := (Workload{}).Describe(r, verdict.Symptom{Kind: verdict.RanTwice, Lacks: lacks}); !strings.HasPrefix(title, want) {
			t.Errorf("got the title %q, want %q", title, want)
		}
	}
}
