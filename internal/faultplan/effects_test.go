package faultplan

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/faulttable"
)

func TestUncovered(t *testing.T) {
	var uncovered []fault.Effect
	for _, k := range fault.Effects() {
		if !faulttable.Describe(k).Covered() {
			uncovered = append(uncovered, k)
		}
	}
	if diff := cmp.Diff([]fault.Effect{fault.ClockStop, fault.ClockBack, fault.StoreClock, fault.StaleRead, fault.LostWrite, fault.ForeignRecord, fault.RemoveRecord, fault.RestoreRecord}, uncovered); diff != "" {
		t.Errorf("kinds that are not covered (-want +got):\n%s", diff)
	}
	plan := fault.Plan{
		{Effect: fault.ClockRate, Duration: 1, Amount: 1000},
		{Effect: fault.ClockRate, Duration: 1, Amount: -1000},
		{Effect: fault.ClockRate, Duration: 1, Amount: 1001},
		{Effect: fault.ClockRate, Duration: 1, Amount: -1001},
		{Effect: fault.ClockJump, Amount: faulttable.MaxShift},
		{Effect: fault.LostWrite, Target: fault.Store, Amount: 1},
	}
	want := fault.Plan{plan[2], plan[3], plan[5]}
	if diff := cmp.Diff(want, Uncovered(plan, 1000)); diff != "" {
		t.Errorf("faults that are not covered (-want +got):\n%s", diff)
	}
}

func TestPlanEffectsAreInTableOrder(t *testing.T) {
	plan := fault.Plan{{Effect: fault.ErrorReply}, {Effect: fault.Pause}, {Effect: "weather"}, {Effect: fault.ErrorReply}, {Effect: fault.ClockRate}}
	if diff := cmp.Diff([]fault.Effect{fault.ClockRate, fault.ErrorReply, fault.Pause}, EffectsOf(plan)); diff != "" {
		t.Error(diff)
	}
}

func TestParseEffectsSelectsWhatCanBeInjected(t *testing.T) {
	injectable := []fault.Effect{fault.Crash, fault.LostWrite, fault.ConflictReply}
	if got, err := ParseEffects("all,pause", injectable); err != nil || !slices.Equal(got, []fault.Effect{fault.ConflictReply, fault.Pause, fault.Crash}) {
		t.Errorf("got %v, %v", got, err)
	}
	if got, err := ParseEffects("crash,network", injectable); err == nil {
		t.Errorf("a group without a member selects %v", got)
	}
}

func TestParseEffectsErrors(t *testing.T) {
	for _, c := range []struct{ given, want string }{
		{"latancy", `unknown fault "latancy"; did you mean "latency"? (accepted: all, none, clock,`},
		{"pause,clock-skew", `unknown fault "clock-skew"; did you mean "clock-`},
		{"partitions", `did you mean "partition"?`},
		{"xyzzy", `unknown fault "xyzzy" (accepted:`},
		{"", `unknown fault "" (accepted:`},
		{"pause,,latency", `unknown fault "" (accepted:`},
		{"pause,none", `"none" cannot be combined`},
		{strings.Repeat("a", 100_000), `(accepted:`},
	} {
		_, err := ParseEffects(c.given, without(fault.Effects(), fault.ConflictReply))
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("ParseEffects(%.20q): %v, want one line with %s", c.given, err, c.want)
		}
	}
}

func TestParseEffects(t *testing.T) {
	for given, want := range map[string]struct{ has, lacks []fault.Effect }{
		"none":                   {nil, fault.Effects()},
		"all":                    {[]fault.Effect{fault.ClockRate, fault.Hold, fault.DelayReply, fault.Crash, fault.StoreDown}, []fault.Effect{fault.ClockStop, fault.ConflictReply, fault.Terminate, fault.LostWrite}},
		"pause , latency, pause": {[]fault.Effect{fault.Latency, fault.Pause}, []fault.Effect{fault.Jitter, fault.Crash}},
		"store,stale-read":       {[]fault.Effect{fault.StoreDown, fault.StaleRead}, []fault.Effect{fault.Crash, fault.LostWrite}},
		"message,retry-reply":    {[]fault.Effect{fault.LoseReply, fault.RetryReply}, []fault.Effect{fault.Partition, fault.ConflictReply}},
	} {
		got, err := ParseEffects(given, without(fault.Effects(), fault.ConflictReply))
		got = slices.DeleteFunc(got, func(e fault.Effect) bool { return !slices.Contains(want.has, e) && !slices.Contains(want.lacks, e) })
		if err != nil || !slices.Equal(got, want.has) {
			t.Errorf("%q selects %v, want %v: %v", given, got, want.has, err)
		}
	}
}

func TestParseRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var plan fault.Plan
		for range rapid.IntRange(0, 5).Draw(t, "faults") {
			plan = append(plan, drawFault(t))
		}
		got, err := fault.Parse(plan.String())
		if err != nil {
			t.Fatalf("%v\n%s", err, plan)
		}
		if diff := cmp.Diff(plan, got); diff != "" {
			t.Fatalf("(-printed +parsed):\n%s", diff)
		}
	})
}
