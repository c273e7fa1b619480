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
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
)

// crashWith returns a run in which c0 crashes during the task a, and the given requests come before that
// task begins again.
func crashWith(requests string) *executor.Result {
	_, h := historytest.Parse("task! c0 30- Task=a; exit! c0 40 info; task! c2 90-95 Task=a")
	r := &executor.Result{History: h, Firings: []sim.Firing{{Fault: fault.Fault{Effect: fault.Crash}, At: 40}}}
	r.Params.TTL = time.Second
	r.Params.Profile = new(history.Profile)
	// A busy replica claims a task right after an acknowledgment, which then looks like a part of the claim.
	r.Params.Profile.Work.Tasks = history.TaskProfile{Claim: "ZREM: leased a\nRPOP: ready", Ack: "ZREM: leased a"}
	for i, line := range strings.Split(requests, "; ") {
		q := requestOf(line)
		q.Sent = time.Duration(50 + i)
		q.Answered = q.Sent
		r.Requests = append(r.Requests, q)
	}
	return r
}

// requestOf returns the request for a line such as "GET a -> 1". The reply may be missing.
func requestOf(line string) wire.Request {
	text, reply, _ := strings.Cut(line, " -> ")
	return wire.Request{Op: strings.Fields(text)[0], Text: text, Reply: reply}
}

func TestRequeueFaultPassesOverReplicaThatFindsNothing(t *testing.T) {
	for _, c := range []struct {
		measured, request string
		chosen            bool
	}{
		{"ZREM leased a -> 1", "ZREM leased a -> 1", true},
		{"ZREM leased a -> 1", "ZREM leased a -> 0", false},
		{"ZREM leased a -> 1", "ZREM leased a", true}, // a delay begins before the reply
		// It does not matter whether replicas competed in the measurement, or which was logged first.
		{"ZREM leased a -> 0; ZREM leased a -> 1", "ZREM leased a -> 0", false},
		{"ZREM leased a -> 1; ZREM leased a -> 0", "ZREM leased a -> 0", false},
		{"UPDATE jobs a -> UPDATE 0; UPDATE jobs a -> UPDATE 1", "UPDATE jobs a -> UPDATE 0", false},
		{"UPDATE jobs a -> UPDATE 0; UPDATE jobs a -> UPDATE 1", "UPDATE jobs a -> UPDATE 1", true},
		// These requests succeed with a reply that looks empty.
		{"EVAL move a -> nil", "EVAL move a -> nil", true},
		{"SCAN leased -> [0 [a]]", "SCAN leased -> [0 [a]]", true},
	} {
		g := &group{probe: new(probeAtRequest(fault.Crash, script.Point{Step: Requeue, Index: 1}))}
		g.probe.Profile.Work.Tasks.Requeue = measureRequeue(crashWith(c.measured))
		g.orphan.Store(new("a"))
		if got := g.chooseRequests(redact.FromProcess())(requestOf(c.request)) == fault.ChosenRequests; got != c.chosen {
			t.Errorf("after measuring %q: the fault hits %q: %t, want %t", c.measured, c.request, got, c.chosen)
		}
	}
}

func TestRequeueIsMeasuredAndRaced(t *testing.T) {
	for name, c := range map[string]struct{ requests, step, races string }{
		"single commands": {
			"ZRANGE leased -> [a]; ZREM leased b -> 1; ZREM leased a -> 1; RPUSH ready a -> 1; RPOP ready -> a",
			"ZRANGE: leased -> orphan\nZREM: leased a\nRPUSH: ready a",
			"requeue/1/delay-reply/brief requeue/2/delay-request/brief requeue/3/delay-request/brief",
		},
		"a transaction": {
			"GET lease a -> nil; MULTI -> OK; DEL b -> QUEUED; EXEC -> [1]; MULTI -> OK; RPUSH ready a -> QUEUED; EXEC -> [1]",
			"GET: lease a -> nothing\nEXEC: , after RPUSH: ready a",
			"requeue/1/delay-request/brief requeue/2/delay-request/brief",
		},
		"only a claim":                {"RPOP ready -> a", "", ""},
		"a heartbeat after the claim": {"RPOP ready -> a; EVAL beat a -> nil", "", ""},
	} {
		r := crashWith(c.requests)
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
		if title := (Workload{}).Title(r, verdict.Symptom{Kind: verdict.RanTwice, Lacks: lacks}); !strings.HasPrefix(title, want) {
			t.Errorf("got the title %q, want %q", title, want)
		}
	}
}
