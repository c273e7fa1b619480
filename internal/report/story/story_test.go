package story

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A recorder builds a run in which each step takes a millisecond.
type recorder struct {
	executor.Result
	now    time.Duration
	grants int64
	cited  []int
}

func newProbe() *recorder {
	return &recorder{Params: history.Params{Kind: history.KindLibrary, TTL: time.Second, Profile: &history.Profile{}}}
}

func (r *recorder) event(client int, op history.Op, phase history.Phase) *history.Event {
	r.now += time.Millisecond
	r.History = append(r.History, history.Event{At: int64(r.now), Client: client, Process: client, Lock: "lock-1", Op: op, Phase: phase})
	return &r.History[len(r.History)-1]
}

func (r *recorder) request(client int, text, reply string) *wire.Request {
	r.now += time.Millisecond
	op, _, _ := strings.Cut(text, " ")
	r.Requests = append(r.Requests, wire.Request{Client: client, Op: op, Text: text, Reply: reply, Sent: r.now, Delivered: r.now, Answered: r.now})
	return &r.Requests[len(r.Requests)-1]
}

// call adds a call that succeeds with the given requests.
func (r *recorder) call(client int, op history.Op, requests ...string) *recorder {
	r.event(client, op, history.Invoke).Grant = r.grants
	for _, text := range requests {
		r.request(client, text, "1")
	}
	if op == history.OpAcquire {
		r.grants++
	}
	r.event(client, op, history.OK).Grant = r.grants
	return r
}

func (r *recorder) cite() { r.cited = append(r.cited, len(r.History)-1) }

func (r *recorder) inject(client int, effect fault.Effect) {
	r.event(client, history.OpFault, history.Invoke).Fault = &fault.Fault{Effect: effect, Target: client}
}

// want checks a story of at most limit lines against patterns. One that begins with ! must not match.
func (r *recorder) want(t *testing.T, limit int, patterns ...string) {
	t.Helper()
	symptom := verdict.Symptom{Kind: verdict.TwoHolders, Detail: "two holders", Lock: "lock-1", At: r.now, Events: r.cited}
	s := Of(finding.Finding{Run: &r.Result, Symptom: symptom}, limit)
	text := strings.Join(s.Remarks, "\n") + "\n"
	for _, l := range s.Lines {
		text += fmt.Sprintf("%s %s -> %s [%s]\n", l.Who(), l.Text, l.Reply, l.Note())
	}
	if len(s.Lines) > limit+len(r.cited) {
		t.Errorf("too long:\n%s", text)
	}
	for _, pattern := range patterns {
		if p, absent := strings.CutPrefix(pattern, "!"); regexp.MustCompile(p).MatchString(text) == absent {
			t.Errorf("want %s in\n%s", pattern, text)
		}
	}
}

func TestInnerReleaseOutranksOtherTurns(t *testing.T) {
	r := newProbe()
	for range 10 {
		r.call(0, history.OpAcquire, "SETNX").call(0, history.OpRelease, "DEL")
	}
	r.call(0, history.OpAcquire, "SETNX").cite()
	r.call(0, history.OpReenter).call(0, history.OpLeave, "DEL")
	r.request(0, "UNLINK", "1")
	r.call(1, history.OpAcquire, "SETNX").cite()
	r.want(t, 6, `reentered.*without a request`, `DEL -> 1 \[inner hold released`, `UNLINK.*in background`, `c1 SETNX -> 1 \[acquired`)
}

func TestCitedGrantAndFaultSurviveManyLines(t *testing.T) {
	r := newProbe()
	r.call(0, history.OpAcquire, "SETNX").cite()
	r.inject(0, fault.Pause)
	for range 40 {
		r.call(1, history.OpAcquire, "SETNX")
	}
	r.want(t, 3, `c0 SETNX.*acquired`, `c0 fault: is paused`)
}

func TestOutputWhereBehaviorChanges(t *testing.T) {
	r := newProbe()
	say := func(text string) { r.event(0, history.OpOutput, history.Info).Detail = text }
	chatter := func(word string) {
		for i := range 30 {
			say(strings.Repeat(word, i+1))
			say(fmt.Sprint("healthy ", i))
		}
	}
	chatter("a")
	r.inject(0, fault.Partition)
	chatter("b")
	say("keep-alive failed")
	chatter("c")
	r.event(0, history.OpWork, history.Info)
	r.cite()
	r.want(t, 5, `prints: keep-alive failed`, `!healthy`)
}

func TestRandomRunHasLateWriteOfBystander(t *testing.T) {
	r := newProbe()
	r.Params.Kind, r.Params.Profile = history.KindRandom, nil
	r.request(0, "DEL lock-1", "1")
	r.inject(0, fault.Pause)
	r.inject(3, fault.Partition)
	r.now += 5 * time.Second
	r.call(1, history.OpAcquire, "SETNX lock-1").cite()
	for range 7 {
		r.request(2, "PTTL lock-1", fmt.Sprint(r.now.Milliseconds()))
		r.request(3, "Get lock-1", "b")
	}
	r.request(1, "SETNX lock-10", "1")
	r.Requests[0].Delivered, r.Requests[0].Answered = r.now, r.now
	r.call(2, history.OpAcquire, "SETNX lock-1").cite()
	r.want(t, 10, `c0 DEL lock-1 -> 1 \[arrives, sent at 0.001s`, `c0 fault: is paused`, `PTTL.*x7 until`, `!c3`, `!lock-10`)
}

// While one thread of a client releases and another waits, a request may belong to either.
func TestRequestsOfConcurrentCallsAreNotLabeled(t *testing.T) {
	r := newProbe().call(0, history.OpAcquire, "SETNX")
	r.event(0, history.OpAcquire, history.Invoke).Process = 9
	r.call(0, history.OpRelease, "SETNX", "DEL", "SETNX")
	r.want(t, 10, `acquire starts \(another thread`, `c0 released`, `!SETNX.*release`)
}

func TestStatementsStandForTheirTransaction(t *testing.T) {
	r := newProbe()
	r.event(0, history.OpAcquire, history.Invoke)
	for _, q := range [][2]string{{"COMMIT", "error 40001"}, {"BEGIN READ WRITE", "BEGIN"}, {"UPDATE t", "UPDATE 1"}, {"COMMIT", "COMMIT"}} {
		r.request(0, q[0], q[1])
	}
	r.event(0, history.OpAcquire, history.OK)
	r.want(t, 10, `error 40001`, `UPDATE 1 \[acquired`, `!BEGIN`)
}

func TestHolderThatStopsRenewing(t *testing.T) {
	r := newProbe().call(0, history.OpAcquire, "SETNX")
	r.Params.Profile.RenewEvery = history.Duration(300 * time.Millisecond)
	r.want(t, 10, `!sent nothing`)
	r.now += time.Second
	r.request(0, "PING", "PONG").Background = true
	r.Params.End = r.now
	r.want(t, 10, `c0 sent nothing from 0.002s to 1.004s, though it usually renews every 300ms`)
}

func TestResumedLeaseIsHeldAgain(t *testing.T) {
	p, h := historytest.Parse("acquire c0 0-1; expire c0 5; resume c0 9; release c0 12-13")
	var got []time.Duration
	for _, s := range Spans(&p, h) {
		if s.Kind == Hold {
			got = append(got, s.From, s.To)
		}
	}
	if want := []time.Duration{1, 5, 9, 12}; !slices.Equal(got, want) {
		t.Errorf("held during %v, want %v", got, want)
	}
}

func TestClientResumesBeforeItsNextRequest(t *testing.T) {
	r := newProbe()
	r.inject(0, fault.Pause)
	r.now += time.Second
	r.request(0, "PEXPIRE", "1")
	r.event(0, history.OpFault, history.OK).Fault = &fault.Fault{Effect: fault.Pause}
	r.want(t, 10, `resumes.*\nc0 PEXPIRE`)
}

func TestConnectionsAreNumberedIfTheyOwnTheLock(t *testing.T) {
	r := newProbe()
	r.request(0, "LOCK a", "1").Connection = 7
	r.request(1, "LOCK a", "0").Connection = 8
	r.request(0, "UNLOCK a", "0").Connection = 9
	r.Params.Profile.Takeover = history.Duration(time.Second)
	r.want(t, 10, "!connection")
	r.Params.Profile.Takeover = history.Duration(time.Millisecond)
	r.want(t, 10, "c0 LOCK.*connection 1", "c0 UNLOCK.*connection 2", "!c1 .*connection")
}

func TestWaitWithoutProgressIsToldToItsEnd(t *testing.T) {
	r := newProbe()
	r.Params.Kind, r.Params.Profile = history.KindRandom, nil
	r.call(0, history.OpAcquire, "SETNX").call(0, history.OpRelease, "DEL").cite()
	free := r.now
	r.event(1, history.OpAcquire, history.Invoke)
	for range 50 {
		r.now += 100 * time.Millisecond
		r.request(1, "SETNX", "0")
	}
	r.Params.End = r.now
	symptom := verdict.Symptom{Kind: verdict.Progress, Lock: "lock-1", At: free, Size: r.now - free, Events: r.cited}
	lines := Of(finding.Finding{Run: &r.Result, Symptom: symptom}, 3).Lines
	if last := lines[len(lines)-1]; last.Client != 1 || !strings.Contains(last.Note(), "until "+Time(r.now)) {
		t.Errorf("the story ends with %+v", last)
	}
}

func TestStackFramesAreNotTold(t *testing.T) {
	r := newProbe()
	for _, line := range []string{"SqlException: deadlock", "\tat example.Frame.readError(Frame.java:1)", "    raise readError()"} {
		r.event(0, history.OpOutput, history.Info).Detail = line
	}
	r.event(0, history.OpExit, history.Fail)
	r.cite()
	r.want(t, 5, "deadlock", "!readError")
}

func TestTaskIDsAreNotRewritten(t *testing.T) {
	r := newProbe()
	for _, id := range []string{"1767322985500", "tick-2026-01-02T03:04:05.25", "0123456789abcdef"} {
		r.request(0, "GET "+id, "1")
		r.event(0, history.OpTask, history.Invoke).Task = id
		r.cite()
		r.want(t, 5, "begins task "+id, "GET "+id)
	}
}

// A random run keeps only its last requests, so a call may have sent some that are not in the result.
func TestCallWhoseRequestsWereDroppedIsNotSaidToHaveNone(t *testing.T) {
	r := newProbe()
	r.call(0, history.OpAcquire, "SETNX").call(0, history.OpRelease, "DEL")
	r.call(0, history.OpAcquire).cite()
	r.History[len(r.History)-1].Requests = 1
	r.call(1, history.OpAcquire, "SETNX").cite()
	r.want(t, 10, `c0 acquired`, `!without a request`)
}

// chatter adds requests that all differ, and so compete for the lines of a story.
func (r *recorder) chatter(client int, word string) {
	for i := range 20 {
		r.request(client, "GET "+strings.Repeat(word, i+1), "1")
	}
}

func TestStoryHasTheFailedAcknowledgment(t *testing.T) {
	r := newProbe()
	r.Params.Kind = history.KindTasks
	task := func(client int, phase history.Phase) {
		r.event(client, history.OpTask, phase).Task = "job7"
		r.cite()
	}
	task(0, history.Invoke)
	r.inject(0, fault.Partition)
	r.request(0, "SET heartbeat", "").Delivered = 0
	task(0, history.OK)
	r.now += time.Second
	ack := r.request(0, "XACK jobs 17-0", "")
	ack.Delivered, ack.Answered = 0, 0
	r.now += time.Second
	r.chatter(1, "job7 ")
	task(1, history.Invoke)
	symptom := verdict.Symptom{Kind: verdict.RanTwice, Task: "job7", Client: 1, At: r.now, Events: r.cited}
	if s := Of(finding.Finding{Run: &r.Result, Symptom: symptom}, 6); !slices.ContainsFunc(s.Lines, func(l *Line) bool { return l.Text == "XACK jobs 17-0" }) {
		t.Error("the story lacks the acknowledgment")
	}
}

func TestStoryHasTheErrorThatFollowsAFault(t *testing.T) {
	r := newProbe()
	r.request(0, "HELLO", "error NOPROTO").Background = true
	r.call(0, history.OpAcquire, "create").cite()
	r.inject(0, fault.Partition)
	r.request(0, "HELLO", "error NOPROTO").Background = true
	options := r.request(0, "CLIENT SETINFO", "error ERR")
	options.Op, options.Background = options.Text, true
	r.request(0, "connect", "error SessionExpired").Background = true
	r.chatter(0, "a")
	r.call(1, history.OpAcquire, "create").cite()
	r.want(t, 4, `c0 connect -> error SessionExpired`, `!SETINFO`, `!HELLO`)
}

func TestStoryHasTheDeletionThatFreedTheLock(t *testing.T) {
	r := newProbe()
	r.call(0, history.OpAcquire, "SETNX").cite()
	q := r.request(2, "KV/Txn (80 bytes)", "9 bytes")
	q.Deletes, q.Gloss, q.ReplyGloss = &wire.Deletion{}, "KV/Txn delete k", "1 deleted"
	r.chatter(2, "a")
	r.call(1, history.OpAcquire, "SETNX").cite()
	r.want(t, 4, `c2 KV/Txn delete k -> 1 deleted`)
}

func TestLockOfAnApplicationIsShortened(t *testing.T) {
	r := newProbe()
	r.Params.Profile.Work.Job = true
	r.request(0, "SET app:lock-123456789", "OK")
	r.want(t, 4, `SET app:lock -> OK`)
}

func TestStoryHasTheRequestThatIsTheSymptom(t *testing.T) {
	r := newProbe()
	r.request(0, "DEL lock", "1").Answered += time.Millisecond
	r.now -= time.Millisecond
	r.event(0, history.OpClaim, history.OK)
	r.cite()
	r.want(t, 4, `c0 DEL lock -> 1 \[\]`)
}

// The reply of c1 depends on the crash of c0, which ends the transaction that c1 waits for.
func TestReplyAfterTheFaultOfAnotherClientFollowsIt(t *testing.T) {
	r := newProbe()
	r.request(0, "INSERT job", "1 row")
	r.request(1, "INSERT job", "1 row").Answered += 2 * time.Millisecond
	r.event(0, history.OpFault, history.Invoke).Fault = &fault.Fault{Effect: fault.Crash}
	r.event(0, history.OpCrash, history.Info).At -= int64(time.Millisecond)
	r.want(t, 10, `c0 crashes.*\nc1 INSERT job -> 1 row`)
}

// On a busy host, the leg that no fault has delayed may take longer than the one that a fault has.
func TestBriefDelayIsToldWhereItWasInjected(t *testing.T) {
	for _, c := range []struct {
		effect    fault.Effect
		out, back time.Duration
		want      string
	}{
		{fault.DelayRequest, 2 * time.Millisecond, 5 * time.Millisecond, "held up"},
		{fault.DelayReply, 5 * time.Millisecond, 2 * time.Millisecond, "reply to the request"},
	} {
		r := newProbe()
		q := r.request(0, "PUT lock", "1")
		q.Fault, q.Delivered, q.Answered = c.effect, q.Sent+c.out, q.Sent+c.out+c.back
		r.inject(0, c.effect)
		r.History[0].Fault.Nth = 1
		r.now = q.Answered
		r.call(1, history.OpAcquire, "PUT lock").cite()
		r.want(t, 10, c.want)
	}
}

// taskStory returns the story of the task job7, with a line of text for each of its lines.
func (r *recorder) taskStory(limit int) (text string) {
	r.Params.Kind = history.KindTasks
	symptom := verdict.Symptom{Kind: verdict.RanTwice, Task: "job7", At: r.now, Events: r.cited}
	for _, l := range Of(finding.Finding{Run: &r.Result, Symptom: symptom}, limit).Lines {
		text += fmt.Sprintf("%s %s -> %s [%s]\n", l.Who(), l.Text, l.Reply, l.Note())
	}
	return text
}

// Many queues encode the ID that the worker prints, and know the task by a random one of their own.
func TestStoryFollowsTheQueuesOwnIDOfATask(t *testing.T) {
	r := newProbe()
	r.request(0, "BEAT 77aa..88bb", "1")
	r.now += time.Second
	r.request(0, "CLAIM 77aa..88bb", "06b3..2fda")
	r.event(0, history.OpTask, history.Invoke).Task = "job7"
	r.cite()
	r.now += time.Second
	r.request(2, "REQUEUE 06b3..2fda", "1")
	r.request(0, "BEAT 77aa..88bb", "1")
	r.now += time.Second
	r.event(1, history.OpTask, history.Invoke).Task = "job7"
	r.cite()
	if text := r.taskStory(2); !strings.Contains(text, "c2 REQUEUE") || strings.Contains(text, "BEAT") {
		t.Errorf("want the requeue, and no heartbeat, in\n%s", text)
	}
}

func TestStoryOfATaskHasTheReactionToAFault(t *testing.T) {
	r := newProbe()
	r.event(0, history.OpTask, history.Invoke).Task = "job7"
	r.cite()
	r.now += time.Second
	r.inject(0, fault.Terminate)
	r.request(0, "REVOKE", "1")
	r.request(2, "BEAT", "1")
	r.now += time.Second
	r.request(0, "BEAT", "1")
	r.now += time.Second
	r.event(1, history.OpTask, history.Invoke).Task = "job7"
	r.cite()
	if text := r.taskStory(2); !strings.Contains(text, "c0 REVOKE") || strings.Contains(text, "BEAT") {
		t.Errorf("want the release, and no heartbeat, in\n%s", text)
	}
}

func TestStoryHasTheRequestThatTookATaskWhichNeverBegan(t *testing.T) {
	r := newProbe()
	pop := r.request(1, "BRPOP jobs", "an encoded task")
	pop.Answered, pop.Replied = 0, time.Second+2*time.Millisecond
	r.now = time.Second
	r.event(0, history.OpSubmit, history.Info).Task = "job7"
	r.cite()
	r.now += time.Minute
	if text := r.taskStory(4); !regexp.MustCompile(`from the load.*\nc1 BRPOP jobs -> an encoded task .*gets no reply`).MatchString(text) {
		t.Errorf("want the reply after the submission in\n%s", text)
	}
}

func TestRepeatedErrorIsCounted(t *testing.T) {
	r := newProbe()
	for range 20 {
		r.event(0, history.OpAcquire, history.Invoke)
		r.event(0, history.OpAcquire, history.Fail).Detail = "the connection is closed"
	}
	r.want(t, 4, `acquire fails: the connection is closed.*x20 until`)
}

func TestHoldWithoutGapIsOneLine(t *testing.T) {
	r := newProbe().call(0, history.OpAcquire, "SET lock-1")
	r.event(0, history.OpExpire, history.Info).Grant = 1
	r.now -= time.Millisecond
	r.event(0, history.OpResume, history.Info).Grant = 1
	r.cite()
	r.call(1, history.OpAcquire, "SET lock-1").cite()
	r.want(t, 10, "still considers itself the holder", "!no longer holds")
}

func TestPassingProbeIsToldAroundItsFault(t *testing.T) {
	r := newProbe()
	r.inject(0, fault.Pause)
	r.call(1, history.OpAcquire, "SET lock-1").call(1, history.OpRelease, "DEL lock-1")
	for range 10 {
		r.call(2, history.OpAcquire, "SET lock-1").call(2, history.OpRelease, "DEL lock-1")
	}
	s := Of(finding.Finding{Run: &r.Result}, 5)
	if !slices.ContainsFunc(s.Lines, func(l *Line) bool { return l.Client == 1 }) {
		t.Error("the story omits the client that acquired right after the fault")
	}
}

// The read looks like the polls before it, and many other requests follow the write.
func TestWrongWriteKeepsItsRead(t *testing.T) {
	for _, kind := range []history.Kind{history.KindLibrary, history.KindRandom} {
		r := newProbe()
		r.Params.Kind = kind
		r.call(1, history.OpAcquire, "SET").cite()
		for revision := 20; revision < 25; revision++ {
			r.request(0, "Get lock-1", fmt.Sprint("revision ", revision)).Class = fault.Reads
		}
		r.request(0, "Update lock-1 if revision 24", "revision 25").Class = fault.Writes
		for i := range 20 {
			r.request(2, strings.Repeat("a", i+1), "OK")
		}
		r.call(2, history.OpAcquire, "SET").cite()
		r.want(t, 4, `c0 Get lock-1 -> revision 24 .*\nc0 Update`)
	}
}
