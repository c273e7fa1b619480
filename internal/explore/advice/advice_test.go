package advice

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// tests/verdicts has the advice on the bugs of libraries. These tests are for what its histories lack.

const ms = time.Millisecond

func did(at time.Duration, client int, op history.Op) history.Event {
	return history.Event{At: int64(at), Client: client, Op: op, Phase: history.Info}
}

func works(at time.Duration, client int) history.Event { return did(at, client, history.OpWork) }

func asks(at time.Duration, client int) history.Event { return did(at, client, history.OpRequest) }

func hit(at time.Duration, client int, effect fault.Effect, phase history.Phase) history.Event {
	return history.Event{At: int64(at), Client: client, Op: history.OpFault, Phase: phase, Fault: &fault.Fault{Effect: effect, Target: client}}
}

// onLateWork returns the advice if the last event is late work of c0, with a lease of a second.
func onLateWork(h history.Events, requests ...wire.Request) string {
	return onLast(verdict.LateWork, h, requests...)
}

// onLast is like onLateWork, for any kind of symptom.
func onLast(kind verdict.SymptomKind, h history.Events, requests ...wire.Request) string {
	s := verdict.Symptom{Kind: kind, At: h[len(h)-1].Time()}
	for i := range h {
		s.Events = append(s.Events, i)
	}
	p := history.Params{Kind: history.KindLeader, TTL: time.Second, Profile: &history.Profile{Work: history.Work{Every: 1}}}
	return For(&executor.Result{Params: p, History: h, Requests: requests}, s).Advice
}

func TestLeaders(t *testing.T) {
	const begins, ends = history.Invoke, history.OK
	for name, c := range map[string]struct {
		h    history.Events
		want string // the beginning of the remedy, or "" for no advice
	}{
		"a race without a fault": {history.Events{asks(1*ms, 0), asks(2*ms, 1), works(3*ms, 0), works(4*ms, 1), works(2000*ms, 0)}, ""},
		"a race with a late request": {history.Events{
			hit(1*ms, 0, fault.DelayRequest, begins), works(20*ms, 1), hit(21*ms, 0, fault.DelayRequest, ends), works(30*ms, 0),
		}, "Take the lock"},
		"no renewal":    {history.Events{asks(1*ms, 0), works(2*ms, 0), asks(500*ms, 1), works(1100*ms, 1), works(1200*ms, 0)}, "Renew the lease"},
		"a wrong clock": {history.Events{works(1*ms, 0), hit(2*ms, 1, fault.ClockJump, begins), works(50*ms, 1), works(200*ms, 0)}, "Time the lease"},
		"a wrong clock and a slow network": {history.Events{
			works(1*ms, 0), hit(2*ms, 0, fault.Latency, begins), hit(3*ms, 1, fault.ClockJump, begins), works(1100*ms, 1), works(1300*ms, 0),
		}, ""},
		"a leader that is cut off": {history.Events{works(1*ms, 0), hit(2*ms, 0, fault.Partition, begins), works(1100*ms, 1), works(1300*ms, 0)}, "Stop the work"},
		"a write that is not fenced": {history.Events{
			works(1*ms, 0), hit(2*ms, 0, fault.Partition, begins), works(1100*ms, 1), hit(1200*ms, 0, fault.Partition, ends),
			{At: int64(1300 * ms), Op: history.OpWork, Conditional: true},
		}, "Make each write"},
		"a standby that is cut off": {history.Events{works(1*ms, 1), hit(2*ms, 0, fault.Partition, begins), works(1300*ms, 0)}, ""},
		"a former leader that was restarted": {history.Events{
			works(1*ms, 0), hit(2*ms, 0, fault.Partition, begins), did(500*ms, 0, history.OpStart), works(1100*ms, 1), works(1300*ms, 0),
		}, ""},
		"children that live on": {history.Events{works(1*ms, 0), hit(2*ms, 0, fault.KillMain, begins), works(1100*ms, 1), works(1300*ms, 0)}, "A child must"},
	} {
		if got := onLateWork(c.h); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// A leader that stops in time, and works again once it has renewed its successor's lease, needs no better timer.
func TestLeaderThatIsToldItHasTheLock(t *testing.T) {
	for _, effect := range []fault.Effect{fault.Partition, fault.Pause} {
		h := history.Events{
			works(1*ms, 0), hit(2*ms, 0, effect, history.Invoke), works(1100*ms, 1), hit(1200*ms, 0, effect, history.OK),
			asks(1250*ms, 0), works(1300*ms, 0),
		}
		for reply, advised := range map[string]bool{"1": false, "error": true} {
			if got := onLateWork(h, wire.Request{Reply: reply, Delivered: 1250 * ms}); (got != "") != advised {
				t.Errorf("after a %s and the reply %s, got %q", effect, reply, got)
			}
		}
	}
}

// A standby must replace a record that names another replica.
func TestOnlyAFormerLeaderIsToldToCheckTheOwner(t *testing.T) {
	for first, advised := range []bool{true, false} {
		h := history.Events{works(1*ms, first), works(1100*ms, 2), did(1200*ms, 0, history.OpClaim)}
		if got := onLast(verdict.Overwrite, h); (got != "") != advised {
			t.Errorf("if c%d led first, c0 is told %q", first, got)
		}
	}
}

func TestRepeatedJob(t *testing.T) {
	task := func(at time.Duration, client int, phase history.Phase) history.Event {
		return history.Event{At: int64(at), Client: client, Op: history.OpTask, Phase: phase, Task: "job"}
	}
	finished := history.Events{task(1*ms, 1, history.Invoke), did(2*ms, 0, history.OpStart), asks(3*ms, 0), task(500*ms, 1, history.OK)}
	for want, faults := range map[string]history.Events{
		"Read what is left": nil,
		"An error does not": {hit(520*ms, 0, fault.ErrorReply, history.Invoke), hit(520*ms, 0, fault.ErrorReply, history.OK)},
		"before releasing":  {hit(520*ms, 1, fault.DelayRequest, history.Invoke)},
	} {
		r := &executor.Result{History: append(slices.Concat(finished, faults), task(530*ms, 0, history.Invoke))}
		r.Params = history.Params{Kind: history.KindTasks, Profile: &history.Profile{Work: history.Work{Tasks: history.TaskProfile{Total: 1}}}}
		if got := For(r, verdict.Symptom{Kind: verdict.RanTwice, Task: "job", At: 530 * ms}).Advice; !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	r := &executor.Result{History: history.Events{finished[0], hit(9*ms, 1, fault.Terminate, history.Invoke), task(20*ms, 0, history.Invoke), finished[3]}}
	r.Params = history.Params{Kind: history.KindTasks, Profile: &history.Profile{Work: history.Work{Tasks: history.TaskProfile{Total: 1}}}}
	if got := For(r, verdict.Symptom{Kind: verdict.RanTwice, Task: "job", At: 20 * ms, Size: 480 * ms}).Advice; !strings.Contains(got, "Keep the lock") {
		t.Errorf("an overlap at shutdown: got %q", got)
	}
	r.History[1] = hit(9*ms, 2, fault.Terminate, history.Invoke)
	if got := For(r, verdict.Symptom{Kind: verdict.RanTwice, Task: "job", At: 20 * ms, Size: 480 * ms}).Advice; got != "" {
		t.Errorf("the shutdown of a bystander: got %q", got)
	}
}

// A release that checks the holder's ID still ends the wrong lease if both leases have that ID.
func TestLateReleaseOfALeader(t *testing.T) {
	release := wire.Request{Reply: "1", Deletes: &wire.Deletion{}, Sent: 10 * ms, Delivered: 100 * ms}
	retake := wire.Request{Reply: "OK", Lease: time.Second, Sent: 50 * ms, Delivered: 50 * ms}
	if got := onLateWork(history.Events{works(1*ms, 0), works(60*ms, 0), works(120*ms, 1), works(200*ms, 0)}, release, retake); !strings.HasSuffix(got, ownID) {
		t.Errorf("its own release: %q", got)
	}
	if got := onLateWork(history.Events{works(1*ms, 0), works(60*ms, 0), works(200*ms, 0)}, release, retake); !strings.HasSuffix(got, ownID) {
		t.Errorf("its own release, with no rival: %q", got)
	}
	second := wire.Request{Reply: "1", Deletes: &wire.Deletion{}, Sent: 20 * ms, Delivered: 30 * ms}
	if got := onLateWork(history.Events{works(1*ms, 0), works(60*ms, 0), works(200*ms, 0)}, release, second, retake); !strings.HasSuffix(got, ownID) {
		t.Errorf("a release that another has overtaken: %q", got)
	}
	release.Client = 2
	if got := onLateWork(history.Events{works(60*ms, 0), works(120*ms, 1), works(200*ms, 0)}, release, retake); got != "" {
		t.Errorf("a deletion by a replica that never led: %q", got)
	}
}

func TestOnlyARenewedLeaseIsToldToRetry(t *testing.T) {
	grant, lost := did(1*ms, 0, history.OpAcquire), did(12*ms, 0, history.OpLost)
	grant.Phase, grant.Lock, grant.Grant, lost.Lock, lost.Grant = history.OK, "a", 1, "a", 1
	for _, renewed := range []bool{false, true} {
		r := &executor.Result{Params: history.Params{Kind: history.KindLibrary, TTL: time.Second, Profile: &history.Profile{Renewed: renewed}}}
		r.History = history.Events{grant, hit(10*ms, 0, fault.ResetReply, history.Invoke), hit(11*ms, 0, fault.ResetReply, history.OK), lost}
		if got := For(r, verdict.Symptom{Kind: verdict.LeaseDropped, Lock: "a", At: 12 * ms}).Advice; strings.Contains(got, "Retry") != renewed {
			t.Errorf("renewed %t: %q", renewed, got)
		}
	}
}

func TestRepeatedTasks(t *testing.T) {
	task := func(at time.Duration, client int, phase history.Phase) history.Event {
		return history.Event{At: int64(at), Client: client, Op: history.OpTask, Phase: phase, Task: "7"}
	}
	first := task(1*ms, 0, history.Invoke)
	for want, h := range map[string]history.Events{
		"Claim a task":    {first, task(5*ms, 1, history.Invoke)},
		"Renew the claim": {first, task(900*ms, 1, history.Invoke)},
		"":                {first, task(300*ms, 0, history.OK), task(900*ms, 1, history.Invoke)},
	} {
		r := &executor.Result{Params: history.Params{Kind: history.KindTasks, TTL: time.Second, Profile: new(history.Profile)}, History: h}
		r.Params.Profile.Work.Tasks = history.TaskProfile{Ends: true, Loaded: true}
		got := For(r, verdict.Symptom{Kind: verdict.RanTwice, Task: "7", Client: 1, At: h[len(h)-1].Time()}).Advice
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestDeclaredClockSkew(t *testing.T) {
	for want, c := range map[string]struct {
		bound time.Duration
		lacks string
	}{
		"--max-clock-skew":       {0, ""},
		"declare less":           {50 * ms, ""},
		"more than the declared": {50 * ms, verdict.LacksSkewTolerance},
	} {
		r := &executor.Result{Params: history.Params{Kind: history.KindTasks, TTL: time.Second, Profile: new(history.Profile)}}
		r.Params.Contract.MaxClockSkew = history.Duration(c.bound)
		r.History = history.Events{hit(2*ms, 1, fault.ClockOffset, history.Invoke)}
		if got := For(r, verdict.Symptom{Kind: verdict.RanTwice, Task: "7", At: 5 * ms, Lacks: c.lacks}).Advice; !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// A deletion in NATS can compare a revision, and no ID. That of a file can compare nothing.
func TestAdviceOnAReleaseFitsTheStore(t *testing.T) {
	h := history.Events{works(1*ms, 0), works(60*ms, 0), works(120*ms, 1), works(200*ms, 0)}
	for want, taken := range map[string]wire.Request{
		"an ID":        {Reply: "OK"},
		"the revision": {Reply: "revision 7"},
		"no condition": {Reply: "OK", File: true},
	} {
		taken.Lease, taken.Sent, taken.Delivered = time.Second, 50*ms, 50*ms
		release := wire.Request{Reply: "OK", Deletes: &wire.Deletion{}, Sent: 10 * ms, Delivered: 100 * ms}
		if got := onLateWork(h, taken, release); !strings.Contains(got, want) || strings.Contains(got, " ID") != (want == "an ID") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// The run does not show that the task would ever come back. A lock that never expires may hold it.
func TestLostTaskIsNotBlamedOnTheTTL(t *testing.T) {
	r := &executor.Result{Params: history.Params{Kind: history.KindTasks, TTL: time.Second, Profile: new(history.Profile)}}
	r.History = history.Events{{At: 1, Op: history.OpTask, Phase: history.Invoke, Task: "7"}, did(2, 0, history.OpExit)}
	if got := For(r, verdict.Symptom{Kind: verdict.TaskLost, Task: "7", At: 9 * time.Second}).Advice; got == "" || strings.Contains(got, "--ttl") {
		t.Errorf("got %q", got)
	}
}

// The release cancels a renewal, which still arrives, and changes the revision that the release names.
func TestRenewalOvertakesRelease(t *testing.T) {
	call := func(at time.Duration, op history.Op, phase history.Phase) history.Event {
		return history.Event{At: int64(at), Op: op, Phase: phase, Lock: "a", Grant: 1}
	}
	write := func(method string, sent, delivered time.Duration, reply string) wire.Request {
		q := wire.StoreCall(0, method, "a", "1", nil)
		q.Sent, q.Delivered, q.Reply = sent, delivered, reply
		return q
	}
	for arrives, want := range map[time.Duration]bool{9 * ms: false, 11 * ms: true} {
		r := &executor.Result{Params: history.Params{Kind: history.KindLibrary, TTL: time.Second, Profile: &history.Profile{Renewed: true}}}
		r.History = history.Events{
			call(1*ms, history.OpAcquire, history.OK), call(10*ms, history.OpRelease, history.Invoke), call(14*ms, history.OpRelease, history.Info),
		}
		r.Requests = []wire.Request{write("CompareAndSwap", 8*ms, arrives, "revision 2"), write("Delete", 12*ms, 13*ms, "conflict")}
		got := For(r, verdict.Symptom{Kind: verdict.CallFails, Lock: "a", At: 14 * ms}).Title("A call fails")
		if strings.HasPrefix(got, "A renewal overtakes the release") != want {
			t.Errorf("if the renewal arrives at %s: %q", arrives, got)
		}
	}
}
