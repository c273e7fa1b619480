package fault

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

func TestUncovered(t *testing.T) {
	var uncovered []Effect
	for _, k := range Effects() {
		if !k.Info().Covered() {
			uncovered = append(uncovered, k)
		}
	}
	if diff := cmp.Diff([]Effect{ClockStop, ClockBack, StoreClock, StaleRead, LostWrite, ForeignRecord, RemoveRecord, RestoreRecord}, uncovered); diff != "" {
		t.Errorf("kinds that are not covered (-want +got):\n%s", diff)
	}
	plan := Plan{
		{Effect: ClockRate, Duration: 1, Amount: 1000},
		{Effect: ClockRate, Duration: 1, Amount: -1000},
		{Effect: ClockRate, Duration: 1, Amount: 1001},
		{Effect: ClockRate, Duration: 1, Amount: -1001},
		{Effect: ClockJump, Amount: maxShift},
		{Effect: LostWrite, Target: Store, Amount: 1},
	}
	want := Plan{plan[2], plan[3], plan[5]}
	if diff := cmp.Diff(want, plan.Uncovered(1000)); diff != "" {
		t.Errorf("faults that are not covered (-want +got):\n%s", diff)
	}
}

func TestPlanEffectsAreInTableOrder(t *testing.T) {
	plan := Plan{{Effect: ErrorReply}, {Effect: Pause}, {Effect: "weather"}, {Effect: ErrorReply}, {Effect: ClockRate}}
	if diff := cmp.Diff([]Effect{ClockRate, ErrorReply, Pause}, plan.Effects()); diff != "" {
		t.Error(diff)
	}
}

func TestParseEffectsSelectsWhatCanBeInjected(t *testing.T) {
	injectable := []Effect{Crash, LostWrite, ConflictReply}
	if got, err := ParseEffects("all,pause", injectable); err != nil || !slices.Equal(got, []Effect{ConflictReply, Pause, Crash}) {
		t.Errorf("got %v, %v", got, err)
	}
	if got, err := ParseEffects("crash,network", injectable); err == nil {
		t.Errorf("a group without a member selects %v", got)
	}
}

func TestParseEffectsErrors(t *testing.T) {
	for _, c := range []struct{ given, want string }{
		{"latancy", `unknown fault "latancy"; did you mean "latency"? (accepted: all, none, clock,`},
		{"pause,clock-jmup", `unknown fault "clock-jmup"; did you mean "clock-jump"`},
		{"xyzzy", `unknown fault "xyzzy" (accepted:`},
		{"", `unknown fault "" (accepted:`},
		{"pause,,latency", `unknown fault "" (accepted:`},
		{"pause,none", `"none" cannot be combined`},
		{strings.Repeat("a", 100_000), `(accepted:`},
	} {
		_, err := ParseEffects(c.given, without(Effects(), ConflictReply))
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("ParseEffects(%.20q): %v, want one line with %s", c.given, err, c.want)
		}
	}
}

func TestParseEffects(t *testing.T) {
	for given, want := range map[string]struct{ has, lacks []Effect }{
		"none":                   {nil, Effects()},
		"all":                    {[]Effect{ClockRate, Hold, DelayReply, Crash, StoreDown}, []Effect{ClockStop, ConflictReply, Terminate, LostWrite}},
		"pause , latency, pause": {[]Effect{Latency, Pause}, []Effect{Jitter, Crash}},
		"clock-skew,crashes":     {[]Effect{ClockOffset, ClockRate, ClockJump, Crash}, []Effect{ClockStop, Pause}},
		"clock skew,partitions":  {[]Effect{ClockJump, Partition, PartitionReplies}, []Effect{Latency}},
		"store,stale-read":       {[]Effect{StoreDown, StaleRead}, []Effect{Crash, LostWrite}},
		"message,retry-reply":    {[]Effect{LoseReply, RetryReply}, []Effect{Partition, ConflictReply}},
	} {
		got, err := ParseEffects(given, without(Effects(), ConflictReply))
		got = slices.DeleteFunc(got, func(e Effect) bool { return !slices.Contains(want.has, e) && !slices.Contains(want.lacks, e) })
		if err != nil || !slices.Equal(got, want.has) {
			t.Errorf("%q selects %v, want %v: %v", given, got, want.has, err)
		}
	}
}

func TestParseRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var plan Plan
		for range rapid.IntRange(0, 5).Draw(t, "faults") {
			plan = append(plan, drawFault(t))
		}
		got, err := Parse(plan.String())
		if err != nil {
			t.Fatalf("%v\n%s", err, plan)
		}
		if diff := cmp.Diff(plan, got); diff != "" {
			t.Fatalf("(-printed +parsed):\n%s", diff)
		}
	})
}
