package fault

import (
	"encoding/json"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

const sampleText = `12.5s +3s clock-rate c2 +50000ppm
20s +4s latency c1 80ms
31s clock-jump c0 -1h0m0s
40s +2s store-down store
41s +9s lose-reply c3 30%
1m30s crash c4
2m0s +1.5s crash c4
2m5s lost-write store 10s
2m6s +9s latency c0 80ms writes
2m7s +1s error-reply store reads 30%
2m8s +12s pause c3 writes before nth=2
2m9s +5s partition c3 writes answered nth=1 idle=9.89s
2m10s crash c3 sent nth=10
2m11s lose-reply c3 writes nth=1
2m12s +2s delay-request c1 waits nth=3
2m13s reset-reply c0 writes op=PUT+a%2Fb%3A%23 nth=2
`

var samplePlan = Plan{
	{ClockRate, 2, Trigger{Start: 12500 * time.Millisecond}, 3 * time.Second, 50_000},
	{Latency, 1, Trigger{Start: 20 * time.Second}, 4 * time.Second, int64(80 * time.Millisecond)},
	{ClockJump, 0, Trigger{Start: 31 * time.Second}, 0, -int64(time.Hour)},
	{StoreDown, Store, Trigger{Start: 40 * time.Second}, 2 * time.Second, 0},
	{LoseReply, 3, Trigger{Start: 41 * time.Second, Chance: 300}, 9 * time.Second, 0},
	{Crash, 4, Trigger{Start: 90 * time.Second}, 0, 0},
	{Crash, 4, Trigger{Start: 2 * time.Minute}, 1500 * time.Millisecond, 0},
	{LostWrite, Store, Trigger{Start: 125 * time.Second}, 0, int64(10 * time.Second)},
	{Latency, 0, Trigger{Start: 126 * time.Second, Class: Writes}, 9 * time.Second, int64(80 * time.Millisecond)},
	{ErrorReply, Store, Trigger{Start: 127 * time.Second, Class: Reads, Chance: 300}, time.Second, 0},
	{Pause, 3, Trigger{Start: 128 * time.Second, Class: Writes, Moment: Before, Nth: 2}, 12 * time.Second, 0},
	{Partition, 3, Trigger{Start: 129 * time.Second, Class: Writes, Moment: Answered, Nth: 1, Idle: 9890 * time.Millisecond}, 5 * time.Second, 0},
	{Crash, 3, Trigger{Start: 130 * time.Second, Class: AllRequests, Moment: Sent, Nth: 10}, 0, 0},
	{LoseReply, 3, Trigger{Start: 131 * time.Second, Class: Writes, Nth: 1}, 0, 0},
	{DelayRequest, 1, Trigger{Start: 132 * time.Second, Class: Waits, Nth: 3}, 2 * time.Second, 0},
	{ResetReply, 0, Trigger{Start: 133 * time.Second, Class: Writes, Op: "PUT a/b:#", Nth: 2}, 0, 0},
}

func TestPlanText(t *testing.T) {
	if diff := cmp.Diff(sampleText, samplePlan.String()); diff != "" {
		t.Errorf("printed (-want +got):\n%s", diff)
	}
	got, err := Parse(sampleText)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(samplePlan, got); diff != "" {
		t.Errorf("parsed (-want +got):\n%s", diff)
	}
}

func TestParseAlternativeForms(t *testing.T) {
	const text = "# a plan\r\n\n  20s\t+4s latency c1 0.08s # slow\n\n0 +1m clock-rate c0 -5%\n1us +1us error-reply store 30%\n0s +0s crash c0"
	want := Plan{
		{Latency, 1, Trigger{Start: 20 * time.Second}, 4 * time.Second, int64(80 * time.Millisecond)},
		{ClockRate, 0, Trigger{}, time.Minute, -50_000},
		{ErrorReply, Store, Trigger{Start: time.Microsecond, Chance: 300}, time.Microsecond, 0},
		{Crash, 0, Trigger{}, 0, 0},
	}
	got, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("parsed (-want +got):\n%s", diff)
	}
}

func TestParseErrors(t *testing.T) {
	for _, c := range []struct{ line, want string }{
		{"5s", "want [START]"},
		{"5s +1s latency", "want [START]"},
		{"5s +1s latency c1 80ms 3", "want [START]"},
		{"soon +1s latency c1 80ms", `unknown effect "soon"`},
		{"-5s +1s latency c1 80ms", `Start: -5s is before`},
		{"5s +-1s latency c1 80ms", `invalid duration`},
		{"5s ++1s latency c1 80ms", `invalid duration`},
		{"5s +1s clock-jump c1 80ms", "Duration: 1s is invalid; clock-jump takes 0"},
		{"2562047h +2562047h pause c1", "Duration: 2562047h0m0s overflows"},
		{"5s +1s latancy c1 80ms", `unknown effect "latancy"; did you mean "latency"?`},
		{"5s +1s all c1 80ms", `unknown effect "all"`},
		{"5s +1s latency 1 80ms", `Target: "1" is neither`},
		{"5s +1s latency c-1 80ms", `Target: "c-1" is neither`},
		{"5s +1s latency c+1 80ms", `Target: "c+1" is neither`},
		{"5s +1s latency store 80ms", "Target: latency is a fault of a client"},
		{"5s +1s store-down c1", "Target: store-down is a fault of the store, not of c1"},
		{"5s +1s latency c1", "Amount: 0s is invalid; latency takes 1ns to 24h0m0s"},
		{"5s +1s latency c1 -80ms", "Amount: -80ms is invalid"},
		{"5s +1s latency c1 80", `missing unit`},
		{"5s +1s pause c1 80ms", "unexpected"},
		{"5s +1s clock-rate c1 0ppm", "Amount: 0ppm is invalid; clock-rate takes -990000ppm to +10000000ppm, but not 0"},
		{"5s +1s clock-rate c1 -100%", "out of range"},
		{"5s +1s clock-rate c1 5", "\"5\" is not a rate"},
		{"5s +1s error-reply store 100.1%", "out of range"},
		{"5s +1s error-reply store 0.01%", "decimal places"},
		{"5s +1s latency c1 80ms deletes", "want [START]"},
		{"pause c1 writes", "needs nth=N and one of [before sent"},
		{"pause c1 sent every", "needs nth=N"},
		{"pause c1 sent nth=-1", "out of range"},
		{"pause c1 sent nth=1 idle=-1s", "out of range"},
		{"pause c1 sent applied nth=1", `unexpected "applied"`},
		{"latency c1 80ms sent nth=1", "fires at a time"},
		{"error-reply c1 op= nth=1", `unexpected "op="`},
		{"error-reply store nth=1", "a fault of a client"},
		{"delay-request c1 before nth=1", "takes no moment"},
		{"lose-reply c1", "exactly one of"},
		{"lose-reply c1 nth=1 every", "exactly one of"},
		{"lose-reply c1 every 5%", "exactly one of"},
	} {
		_, err := Parse("\n# comment\n" + c.line + "\n")
		if err == nil || !strings.HasPrefix(err.Error(), "line 3: ") || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got %v, want line 3 and %s", c.line, err, c.want)
		}
	}
}

func TestPlanJSON(t *testing.T) {
	out, err := json.Marshal(samplePlan[:2])
	if err != nil {
		t.Fatal(err)
	}
	const want = `["12.5s +3s clock-rate c2 +50000ppm","20s +4s latency c1 80ms"]`
	if string(out) != want {
		t.Errorf("got %s, want %s", out, want)
	}
	var back Plan
	if err := json.Unmarshal(out, &back); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(samplePlan[:2], back); diff != "" {
		t.Error(diff)
	}
	if err := json.Unmarshal([]byte(`["5s latency"]`), &back); err == nil {
		t.Error("half a fault was read")
	}
	if out, err := json.Marshal(Plan{{Effect: "weather"}}); err == nil {
		t.Errorf("a fault that cannot be read back was written: %s", out)
	}
}

func TestStringOfInvalidFault(t *testing.T) {
	for _, c := range []struct {
		fault Fault
		want  string
	}{
		{Fault{}, " c0"},
		{Fault{Effect: "weather", Target: -7, Start: -1, Amount: 3}, "-1ns weather c-7 3"},
		{Fault{Effect: Pause, Duration: 1, Amount: -3}, "0s +1ns pause c0 -3"},
		{Fault{ClockJump, math.MinInt, Trigger{Start: math.MinInt64}, math.MinInt64, math.MinInt64}, ""},
	} {
		if got := c.fault.String(); c.want != "" && got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(sampleText)
	f.Add("0s +1.000000001s clock-rate c0 -0.0001%\n# comment\n\n1ns crash c9")
	f.Add("5s ++ latency store 80ms")
	f.Add("1m5s +9.9s pause c12 writes answered nth=7 idle=3.3s\n0s crash c0 before nth=1\n1s +1s jitter c1 5ms reads")
	f.Fuzz(func(t *testing.T, text string) {
		plan, err := Parse(text)
		if err != nil {
			return
		}
		again, err := Parse(plan.String())
		if err != nil {
			t.Fatalf("what was printed is refused: %v\n%s", err, plan)
		}
		if diff := cmp.Diff(plan, again); diff != "" {
			t.Fatalf("(-parsed +parsed again):\n%s", diff)
		}
	})
}
