package report

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/search"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/wire"
)

// overlapping returns a run in which c1 is granted lock-1 at 1.01s, and c2 at 1.91s.
func overlapping(plan ...fault.Fault) *harness.Result {
	event := func(ms int64, client int, op history.Op, phase history.Phase, grant int64) history.Event {
		return history.Event{At: int64(millis(ms)), Client: client, Process: client, Lock: "lock-1", Op: op, Phase: phase, Grant: grant}
	}
	r := &harness.Result{Scenario: testScenario(plan), Params: history.Params{TTL: 10 * time.Second}, History: history.Events{
		event(1000, 1, history.OpAcquire, history.Invoke, 0), event(1010, 1, history.OpAcquire, history.OK, 2),
		event(1020, 2, history.OpAcquire, history.Invoke, 0), event(1500, 4, history.OpLost, history.Info, 1),
		event(1910, 2, history.OpAcquire, history.OK, 3), event(60000, 1, history.OpRelease, history.Invoke, 2),
	}}
	r.Verdict.Properties = []verdict.Property{{Name: verdict.MutualExclusion, Verdict: verdict.Violation, At: int64(millis(1910)), Lock: "lock-1", Events: []int{1, 4, 5}}}
	return r
}

// The late release of c0 removes the lock of c1, so c2 gets it too. c2 polls with two requests.
func TestRunStoryShowsLateReleaseOfThirdClient(t *testing.T) {
	r := overlapping()
	r.Scenario.TTL /= 10
	request := func(client int, text, reply string, sent, delivered, answered int64) {
		op, _, _ := strings.Cut(text, " ")
		r.Requests = append(r.Requests, wire.Request{
			Client: client, Op: op, Text: text, Reply: reply, Sent: millis(sent), Delivered: millis(delivered), Answered: millis(answered),
		})
	}
	request(0, "GET lock-1", "a", 400, 400, 400)
	request(1, "SETNX lock-1 b", "1", 1005, 1005, 1005)
	for at := int64(1100); at < 1800; at += 100 {
		request(2, "SETNX lock-1 c", "0", at, at, at)
		request(2, "PTTL lock-1", fmt.Sprint(2005-at), at+1, at+1, at+1)
		request(3, "Get lock-1", "b", at, at, at)
	}
	request(0, "DEL lock-1", "1", 401, 1800, 0)
	request(1, "SETNX lock-10 b", "1", 1820, 1820, 1820)
	request(1, "PEXPIRE lock-1 1000", "", 1830, 0, 0)
	request(2, "SETNX lock-1 c", "1", 1900, 1900, 1900)
	const want = `
     1.005s  c1     SETNX lock-1 b -> 1               acquired (grant 2)
     1.100s  c2     SETNX lock-1 c -> 0          acquire starts, x4 until 1.400s
     1.101s  c2     PTTL lock-1 -> 905                x4 until 1.401s
     1.500s  c4     was told that grant 1 is lost
     1.500s  c2     SETNX lock-1 c -> 0               x3 until 1.700s
     1.501s  c2     PTTL lock-1 -> 505                x2 until 1.601s
     1.701s  c2     PTTL lock-1 -> 305
     1.800s  c0     DEL lock-1 -> 1                in background, sent at 0.401s
     1.830s  c1     PEXPIRE lock-1 1000             in background, not delivered
     1.900s  c2     SETNX lock-1 c -> 1               acquired (grant 3)
    60.000s  c1     releases grant 2
`
	if diff := cmp.Diff(want, "\n"+Story(r)); diff != "" {
		t.Errorf("story (-want +got):\n%s", diff)
	}
	if story := Story(&harness.Result{Requests: r.Requests}); story != "" {
		t.Errorf("without a violation:\n%s", story)
	}
}

func TestRunStoryShowsPauseOfEarlierHolder(t *testing.T) {
	pause := fault.Fault{Effect: fault.Pause, Target: 4, Duration: 500 * time.Millisecond}
	bystander := fault.Fault{Effect: fault.Suspend, Target: 3, Duration: time.Minute}
	missed := fault.Fault{Effect: fault.Crash, Target: 1, Duration: time.Minute}
	story := Story(overlapping(pause, bystander, missed))
	if !strings.Contains(story, "c4     fault: pause for 500ms") || strings.Count(story, "fault:") != 1 || !strings.Contains(story, "grant 1") {
		t.Error(story)
	}
}

func TestRunStoriesOfKnownRaces(t *testing.T) {
	for name, want := range map[string]string{
		"nats-get-put":                 `not found.*not found.*Put .*acquired.*Put .*acquired`,
		"natslock-late-release":        `delay-request.*acquired.*Remove lock-0 -> done +sent at .*acquired`,
		"lockgate-reader-joins-writer": `shared:true.*acquired \(.*acquired shared`,
	} {
		race, err := search.FindRepro(name)
		if err != nil {
			t.Fatal(err)
		}
		r, err := race.Simulate(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		story := Story(r)
		if !regexp.MustCompile(`(?s)`+want).MatchString(story) || regexp.MustCompile(`.{81}`).MatchString(story) {
			t.Errorf("%s:\n%s", name, story)
		}
	}
}
