package tasks

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/sim"
)

// A recording is a made-up run of one replica, which takes a task each second.
type recording struct {
	requests []wire.Request
	events   history.Events
	// id is the ID of the current task, and also the second in which that task runs.
	id int
}

// record calls perTask for the tasks 1 to 6. Each task runs from 310ms to 600ms into its
// second.
func record(perTask func(*recording)) *recording {
	r := &recording{events: history.Events{{Op: history.OpStart}}}
	for r.id = 1; r.id <= 6; r.id++ {
		r.task(310, history.Invoke)
		r.task(600, history.OK)
		perTask(r)
	}
	slices.SortStableFunc(r.requests, func(a, b wire.Request) int { return cmp.Compare(a.Sent, b.Sent) })
	return r
}

func (r *recording) at(ms int) time.Duration { return time.Duration(1000*r.id+ms) * time.Millisecond }

func (r *recording) task(ms int, phase history.Phase) {
	r.events = append(r.events, history.Event{At: int64(r.at(ms)), Op: history.OpTask, Phase: phase, Task: fmt.Sprint(r.id)})
}

// send adds a request such as "DEL job:ID -> 1", in which ID stands for the current task. Its reply, if
// any, comes a millisecond later.
func (r *recording) send(ms int, line string) *wire.Request {
	text, reply, answered := strings.Cut(strings.ReplaceAll(line, "ID", fmt.Sprint(r.id)), " -> ")
	q := wire.Request{Op: strings.Fields(text)[0], Text: text, Reply: reply, Sent: r.at(ms), Delivered: r.at(ms)}
	if answered {
		q.Answered = r.at(ms + 1)
	}
	r.requests = append(r.requests, q)
	return &r.requests[len(r.requests)-1]
}

func (r *recording) traffic() *traffic {
	return newTraffic(r.requests, worklog.Tasks(historytest.Sort(r.events)), redact.FromProcess())
}

func TestTaskRequestsAreMeasured(t *testing.T) {
	for name, c := range map[string]struct {
		each       func(*recording)
		claim, ack string
	}{
		"polls and a transaction": {func(r *recording) {
			for ms := 0; ms < 300; ms += 100 {
				r.send(ms, "EVALSHA jobs -> []")
			}
			// The log may not know a script, and the fields of a reply come in any order.
			r.send(300, []string{"EVALSHA (pop (one) set) jobs -> [name mail]", "EVALSHA jobs -> [delay 0]"}[r.id%2])
			r.send(400, "EXPIRE job:ID -> OK")
			r.send(450, "ZRANGE due -> []")
			r.send(500, "ZRANGE due -> [mail]")
			// The end of every other task is recorded after its acknowledgment.
			for i, line := range []string{"MULTI -> OK", "DEL job:ID -> QUEUED", "EXEC -> [OK]"} {
				r.send(601+i-25*(r.id%2), line)
			}
		}, "ZRANGE: due\nEVAL: jobs", "EXEC: , after DEL: job:#"},
		"a poll that shows the ID": {func(r *recording) {
			for ms := -300; ms < 0; ms += 80 {
				r.send(ms, "GET next -> ID")
			}
		}, "GET: next", ""},
		"a read before an early claim": {func(r *recording) {
			for ms := -290; ms <= 0; ms += 90 {
				r.send(ms, "GET next -> noon")
			}
			r.send(-18, "EVAL take -> OK")
			r.send(400, "EVAL take -> 0")
		}, "GET: next\nEVAL: take", ""},
		"batches": {func(r *recording) {
			r.send(300, "RPOP ready -> ID")
			if batch := map[int]string{2: "1/a1 2/a2", 3: "3/a3", 6: "4/a4 5/a5 6/a6"}[r.id]; batch != "" {
				r.send(990, "ZREM leased "+batch+" -> OK")
			}
		}, "RPOP: ready", "ZREM: leased #"},
		"pushed messages": {func(r *recording) {
			r.send(300, "JS.MSG S #1ID -> job-ID").Pushed = true
			r.send(601, "JS.ACK S #1ID")
		}, "JS.MSG: S ##", "JS.ACK: S ##" + noReply},
		"one task soon after the other": {func(r *recording) {
			r.events[len(r.events)-1].At = int64(r.at(1200))
			r.send(0, "RPOP ready -> ID")
			r.send(1201, "LREM taken ID -> OK")
		}, "RPOP: ready", "LREM: taken #"},
	} {
		m := history.TaskProfile{Ends: true}
		measureRequests(&m, record(c.each).traffic())
		if m.Claim != c.claim || m.Ack != c.ack {
			t.Errorf("%s: got the claim %q and the acknowledgment %q", name, m.Claim, m.Ack)
		}
	}
}

func TestClaimsAndAcknowledgmentsAreRecorded(t *testing.T) {
	// Each case gives the times of the claim and the acknowledgment of task 4, or 0 if there is none.
	for name, c := range map[string]struct {
		each       func(*recording)
		claim, ack int
	}{
		"plain, with a heartbeat": {func(r *recording) {
			r.send(300, "EVAL take -> [ID/a1]")
			r.send(400, "EVAL beat ID/a1 -> nil")
			r.send(590, "ZREM leased ID/a1 -> 1")
			r.send(592, "EVAL take -> []")
		}, 4300, 4600},
		"slow replies": {func(r *recording) {
			claim := r.send(100, "RPOP ready -> ID")
			if r.id == 4 {
				claim.Answered = r.at(300)
			}
			ack := r.send(601, "ZREM leased ID -> 1")
			if r.id == 4 {
				ack.Answered = r.at(900)
			}
			r.send(610, "RPOP ready -> nil")
		}, 4100, 4900},
		"a claim that blocks": {func(r *recording) {
			r.send(-390, "BRPOP ready -> ID").Answered = r.at(300)
			r.send(601, "ZREM leased ID -> 1")
		}, 4300, 4610},
		"a lost acknowledgment": {func(r *recording) {
			r.send(300, "RPOP ready -> ID")
			if q := r.send(601, "ZREM leased ID -> 1"); r.id == 4 {
				q.Answered = 0
			}
		}, 4300, 0},
		"prefetched, and acknowledged in batches": {func(r *recording) {
			if r.id%3 == 0 {
				r.send(800, fmt.Sprintf("ZREM leased %d %d ID -> OK", r.id-2, r.id-1))
			} else if r.id%3 == 1 {
				r.send(300, fmt.Sprintf("RPOP ready -> [ID %d %d]", r.id+1, r.id+2))
			}
			r.send(610, "RPOP ready -> []")
			for ms := 0; ms < 1000; ms += 200 {
				r.send(ms, fmt.Sprintf("EVAL beat ID %d -> nil", r.id-1))
			}
		}, 4300, 6801},
		"no IDs": {func(r *recording) {
			r.send(300, "EVAL read -> mail")
			r.send(601, "EVAL commit 10ID -> OK")
		}, 0, 5301},
		"a result at once, and a late commit": {func(r *recording) {
			r.send(601, "SET result:ID -> OK")
			if r.id%3 == 0 {
				r.send(700, "SET offset 10ID -> OK")
			}
		}, 0, 6701},
		"of the same kind as the polls": {func(r *recording) {
			for ms := 0; ms < 300; ms += 100 {
				r.send(ms, "UPDATE jobs SET state = running -> UPDATE 0")
			}
			r.send(300, "UPDATE jobs SET state = running -> ID")
			r.send(601, "UPDATE jobs SET state = done WHERE id = ID -> UPDATE 1")
		}, 4300, 4602},
		"only polls and counts": {func(r *recording) {
			r.send(100, "LLEN ready -> 4")
			r.send(700, "LLEN ready -> 0.ID")
		}, 0, 0},
		"a request that is sent only once": {func(r *recording) {
			r.send(601, "ZREM leased ID -> 1")
			if r.id == 1 {
				r.send(700, "SCRIPT LOAD ack -> OK")
			}
		}, 0, 4602},
		"a lost acknowledgment with a handle": {func(r *recording) {
			if q := r.send(601, "XACK jobs 10ID -> 1"); r.id == 4 {
				q.Answered = 0
			}
		}, 0, 0},
		"a slow acknowledgment with a handle": {func(r *recording) {
			r.send(cmp.Or(map[int]int{4: 900}[r.id], 601), "XACK jobs 10ID -> 1")
		}, 0, 4901},
		"a commit while an earlier task runs": {func(r *recording) {
			if r.id == 3 {
				r.events = append(r.events,
					history.Event{At: int64(r.at(900)), Op: history.OpTask, Phase: history.Invoke, Task: "long"},
					history.Event{At: int64(r.at(2000)), Op: history.OpTask, Phase: history.OK, Task: "long"})
			}
			r.send(800, "SET offset 10ID -> OK")
		}, 0, 5801},
		"IDs that equal the positions in a stream": {func(r *recording) {
			r.send(300, "JS.MSG S #ID -> jobs job-ID").Pushed = true
			r.send(601, "JS.ACK S #ID")
		}, 4300, 4601},
		"the ID is read late": {func(r *recording) {
			r.send(10, "RPOP ready -> nil")
			r.send(20, "RPOP ready -> row")
			r.send(300, "GET row -> ID")
		}, 4020, 0},
	} {
		x := record(c.each).traffic()
		when := func(events history.Events) int {
			if i := slices.IndexFunc(events, func(e history.Event) bool { return e.Task == "4" && !e.NotApplied }); i >= 0 {
				return int(events[i].Time().Milliseconds())
			}
			return 0
		}
		claim := when(x.claims())
		ack := when(x.acknowledgments(x.acknowledgingKinds()))
		if claim != c.claim || ack != c.ack {
			t.Errorf("%s: got the claim at %d and the acknowledgment at %d", name, claim, ack)
		}
	}
}

// After a fault, a replica returns another's task to the queue. That is no part of an acknowledgment.
func TestAcknowledgmentsAreLearnedWithoutFaults(t *testing.T) {
	acknowledge := func(r *recording) { r.send(601, "ZREM leased ID -> 1") }
	m := history.TaskProfile{Ends: true}
	measureRequests(&m, record(acknowledge).traffic())
	x := record(func(r *recording) {
		acknowledge(r)
		if r.id == 4 {
			r.send(800, "RPUSH ready orphan -> 1")
		}
	}).traffic()
	if got := x.acknowledgments(kindsIn(m.AfterTask)); len(got) != len(x.runs) {
		t.Errorf("got the acknowledgments %v for %d tasks", got, len(x.runs))
	}
}

// Only the leader, c0, does maintenance. That is no part of an acknowledgment, or c1 would never be seen
// to acknowledge a task.
func TestMaintenanceIsNoAcknowledgment(t *testing.T) {
	r := record(func(r *recording) {
		r.send(601, "DELETE job ID -> OK")
		r.send(900, "VACUUM jobs -> OK")
	})
	r.id = 3
	r.events = append(r.events, history.Event{Client: 1, Op: history.OpStart},
		history.Event{At: int64(r.at(0)), Client: 1, Op: history.OpTask, Phase: history.Invoke, Task: "77"},
		history.Event{At: int64(r.at(300)), Client: 1, Op: history.OpTask, Phase: history.OK, Task: "77"})
	r.send(301, "DELETE job 77 -> OK").Client = 1
	if got := r.traffic().acknowledgingKinds(); !slices.Equal(got, []string{"DELETE: job #"}) {
		t.Errorf("got the kinds %q", got)
	}
}

func TestUnusualAcknowledgmentsAreRecorded(t *testing.T) {
	// Each case sends requests after the task 7 has begun. That task never ends.
	for name, c := range map[string]struct {
		ack  string
		then func(*recording)
		want int
	}{
		"by its ID":               {"ZREM leased ID -> 1", func(r *recording) { r.send(601, "ZREM leased ID -> 1") }, 1},
		"with a handle":           {"XACK jobs 10ID -> 1", func(r *recording) { r.send(601, "XACK jobs 10ID -> 1") }, 1},
		"of another task":         {"ZREM leased ID -> 1", func(r *recording) { r.send(601, "ZREM leased 6 -> 1") }, 0},
		"of the task before":      {"XACK jobs 10ID -> 1", func(r *recording) { r.send(311, "XACK jobs 106 -> 1") }, 0},
		"before the task's start": {"ZREM leased ID -> 1", func(r *recording) { r.send(300, "ZREM leased ID -> 1") }, 0},
	} {
		r := record(func(r *recording) { r.send(601, c.ack) })
		kinds := r.traffic().acknowledgingKinds()
		r.task(310, history.Invoke)
		c.then(r)
		if got := slices.DeleteFunc(r.traffic().acknowledgments(kinds), func(e history.Event) bool { return e.Task != "7" }); len(got) != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

// The task 7 has a request that a fault makes fail, and is then acknowledged without a line for its end.
func TestAcknowledgmentAfterAFailureEndsNoTask(t *testing.T) {
	for name, c := range map[string]struct {
		failsAt        int // milliseconds into the task's second
		ackFault       fault.Effect
		printsOn, want bool
	}{
		"in a finally block":       {599, "", true, false},
		"before the task's start":  {200, "", true, true},
		"after the acknowledgment": {603, "", true, true},
		"its reply is lost":        {599, fault.LoseReply, true, true},
		"it prints no more":        {599, "", false, true},
	} {
		r := record(func(r *recording) { r.send(601, "ZREM leased ID -> 1") })
		kinds := r.traffic().acknowledgingKinds()
		r.task(310, history.Invoke)
		r.send(c.failsAt, "GET template -> error ERR").Fault = fault.ErrorReply
		r.send(601, "ZREM leased ID -> 1").Fault = c.ackFault
		if r.id++; c.printsOn {
			r.task(310, history.Invoke)
		}
		slices.SortStableFunc(r.requests, func(a, b wire.Request) int { return cmp.Compare(a.Sent, b.Sent) })
		all := r.traffic().acknowledgments(kinds)
		got := slices.ContainsFunc(all, func(e history.Event) bool { return e.Task == "7" })
		if got != c.want {
			t.Errorf("%s: acknowledged: %t", name, got)
		}
	}
}

func TestFailedAcknowledgmentIsRecorded(t *testing.T) {
	for _, ack := range []string{"ZREM leased ID -> 1", "XACK jobs 10ID -> 1"} {
		x := record(func(r *recording) {
			if q := r.send(601, ack); r.id == 4 {
				q.Delivered, q.Answered, q.Reply = 0, 0, ""
			}
		}).traffic()
		failed := slices.DeleteFunc(x.acknowledgments(x.acknowledgingKinds()), func(e history.Event) bool { return !e.NotApplied })
		if len(failed) != 1 || failed[0].Task != "4" {
			t.Errorf("%s: got %v", ack, failed)
		}
	}
}

func TestFaultWaitsForAssumedAcknowledgments(t *testing.T) {
	for kinds, waits := range map[string]bool{"": true, "ZREM: leased #": false} {
		p := &history.Params{TTL: time.Second, Profile: &history.Profile{Takeover: 1, Lease: 1}}
		p.Contract.Delivery = history.AtLeastOnce
		p.Profile.Work = history.Work{Every: history.Duration(time.Second), Tasks: history.TaskProfile{Ends: true, AfterTask: kinds}}
		if got := timeBeforeFault(p); got > limits.LatestAcknowledgment != waits {
			t.Errorf("with the kinds %q, the fault comes after %v", kinds, got)
		}
	}
}

// The crash interrupts the second run of the task, and not the first.
func TestRedeliveryFollowsTheInterruptedRun(t *testing.T) {
	_, h := historytest.Parse("task! c1 10-20 Task=a; task! c0 30- Task=a; exit! c0 40 info; task! c2 90-95 Task=a")
	r := &executor.Result{History: h, Firings: []sim.Firing{{Fault: fault.Fault{Effect: fault.Crash}, At: 40}}}
	if run, wait := Redelivery(r); run == nil || run.From != 30 || wait != 50 {
		t.Errorf("got the run %+v and the wait %d", run, wait)
	}
}
