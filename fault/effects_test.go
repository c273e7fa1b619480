package fault

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestEffectTable(t *testing.T) {
	seen := make(map[Effect]bool)
	groups := make(map[Group]bool)
	for _, g := range Groups() {
		groups[g] = true
	}
	for _, k := range Effects() {
		info := Describe(k)
		if info.Effect != k || seen[k] {
			t.Errorf("%s: described as %q, seen before: %v", k, info.Effect, seen[k])
		}
		seen[k] = true
		if !groups[info.Group] {
			t.Errorf("%s: unknown group %q", k, info.Group)
		}
		if info.Summary == "" || strings.ContainsAny(info.Summary, "\n") || strings.HasSuffix(info.Summary, ".") {
			t.Errorf("%s: summary %q is not one line without a full stop", k, info.Summary)
		}
		if len(Forms(k)) == 0 || info.Impact == 0 {
			t.Errorf("%s has no form or no impact", k)
		}
		for _, f := range Forms(k) {
			if back, err := ParseFault(f.String()); err != nil || back != f {
				t.Errorf("%s is read back as %s: %v", f, back, err)
			}
			if f.Noun() == "" || f.Begins() == "" || strings.Contains(f.Begins()+f.Ends(), "{") {
				t.Errorf("%s has the words %q, %q, %q", f, f.Noun(), f.Begins(), f.Ends())
			}
		}
		if (info.Unit == NoUnit) != (info.MaxAmount == 0) || info.MinAmount > info.MaxAmount {
			t.Errorf("%s: unit %q with amounts from %d to %d", k, info.Unit, info.MinAmount, info.MaxAmount)
		}
	}
	if Describe("weather").Effect != "" {
		t.Error("an effect that does not exist is described")
	}
}

func TestUncovered(t *testing.T) {
	var uncovered []Effect
	for _, k := range Effects() {
		if !Describe(k).Covered() {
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
		{"pause,clock-skew", `unknown fault "clock-skew"; did you mean "clock-`},
		{"partitions", `did you mean "partition"?`},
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

func TestWords(t *testing.T) {
	for line, want := range map[string]string{
		"lose-reply c0 lock every":     "gets no reply to its lock's requests; is served again",
		"error-reply c0 nth=2":         "gets an error for a request; ",
		"error-reply store reads 2.5%": "rejects 2.5% of its reads; serves requests again",
		"clock-offset c0 -3s":          "has its wall clock set 3s back; has its wall clock set right",
	} {
		f, err := ParseFault(line)
		if got := f.Begins() + "; " + f.Ends(); err != nil || got != want {
			t.Errorf("%s: %q, %v", line, got, err)
		}
	}
}
