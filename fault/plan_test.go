package fault

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

func TestValidate(t *testing.T) {
	limits := Limits{Clients: 3, End: time.Minute}
	sec := time.Second
	for name, c := range map[string]struct {
		plan Plan
		want string // Empty if the plan is valid.
	}{
		"no faults":                   {nil, ""},
		"ends exactly at the end":     {Plan{makeFault(Pause, 2, Trigger{Start: 50 * sec}, 10*sec, 0)}, ""},
		"unknown kind":                {Plan{makeFault("weather", 0, Trigger{}, sec, 0)}, `fault 1 (0s +1s weather c0): unknown effect "weather"`},
		"client too high":             {Plan{makeFault(Pause, 3, Trigger{}, sec, 0)}, "Target: c3 does not exist; the number of clients is 3"},
		"client negative":             {Plan{makeFault(Pause, -2, Trigger{}, sec, 0)}, "Target: -2 is not a client index"},
		"client fault at store":       {Plan{makeFault(Pause, Store, Trigger{}, sec, 0)}, "Target: pause is a fault of a client"},
		"store fault at client":       {Plan{makeFault(StoreDown, 0, Trigger{}, sec, 0)}, "Target: store-down is a fault of the store"},
		"negative start":              {Plan{makeFault(Pause, 0, Trigger{Start: -1}, sec, 0)}, "Start: -1ns is before the run"},
		"start after the end":         {Plan{makeFault(ClockJump, 0, Trigger{Start: 61 * sec}, 0, 1)}, "ends at 1m1s, after 1m0s"},
		"ends after the end":          {Plan{makeFault(Pause, 0, Trigger{Start: 50 * sec}, 11*sec, 0)}, "ends at 1m1s, after 1m0s"},
		"negative duration":           {Plan{makeFault(Crash, 0, Trigger{}, -1, 0)}, "Duration: -1ns is negative"},
		"zero duration":               {Plan{makeFault(Pause, 0, Trigger{}, 0, 0)}, "Duration: 0s is invalid; pause takes more than 0"},
		"jump with duration":          {Plan{makeFault(ClockJump, 0, Trigger{}, 1, 1)}, "Duration: 1ns is invalid; clock-jump takes 0"},
		"endless duration":            {Plan{makeFault(Pause, 0, Trigger{Start: sec}, math.MaxInt64, 0)}, "Duration: 2562047h47m16.854775807s overflows the end time"},
		"zero amount":                 {Plan{makeFault(Latency, 0, Trigger{}, sec, 0)}, "Amount: 0s is invalid"},
		"amount not asked for":        {Plan{makeFault(Pause, 0, Trigger{}, sec, 7)}, "Amount: 7 is invalid; pause takes none"},
		"second fault is wrong":       {Plan{makeFault(Pause, 0, Trigger{}, sec, 0), makeFault(Pause, 9, Trigger{Start: sec}, sec, 0)}, "fault 2 (1s +1s pause c9): Target"},
		"unsorted":                    {Plan{makeFault(Pause, 0, Trigger{Start: 2}, sec, 0), makeFault(Pause, 1, Trigger{Start: 1}, sec, 0)}, "fault 2 (1ns +1s pause c1): Start: 1ns is before 2ns"},
		"overlap":                     {Plan{makeFault(Pause, 0, Trigger{}, sec, 0), makeFault(Crash, 0, Trigger{Start: 1}, 1, 0), makeFault(Pause, 0, Trigger{Start: sec - 1}, 1, 0)}, "fault 3 (999.999999ms +1ns pause c0): Start: 999.999999ms overlaps fault 1"},
		"two crashes at once":         {Plan{makeFault(Crash, 0, Trigger{Start: 5}, 0, 0), makeFault(Crash, 0, Trigger{Start: 5}, 0, 0)}, "fault 2 (5ns crash c0): Start: 5ns overlaps fault 1"},
		"unknown requests":            {Plan{makeFault(Latency, 0, Trigger{Class: "locks"}, sec, 1)}, "Class: \"locks\" is not one of [reads"},
		"some requests":               {Plan{makeFault(Latency, 0, Trigger{Class: Reads}, sec, 1)}, ""},
		"at a request":                {Plan{makeFault(Crash, 0, Trigger{Moment: Before, Nth: 1}, 0, 0)}, ""},
		"touching":                    {Plan{makeFault(Pause, 0, Trigger{}, sec, 0), makeFault(Pause, 0, Trigger{Start: sec}, sec, 0)}, ""},
		"crashes one after the other": {Plan{makeFault(Crash, 0, Trigger{Start: 5}, 0, 0), makeFault(Crash, 0, Trigger{Start: 6}, 0, 0)}, ""},
		"other target":                {Plan{makeFault(Pause, 0, Trigger{}, sec, 0), makeFault(Pause, 1, Trigger{}, sec, 0)}, ""},
		"other kind":                  {Plan{makeFault(Pause, 0, Trigger{}, sec, 0), makeFault(Suspend, 0, Trigger{}, sec, 0)}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			err := c.plan.Validate(limits)
			if c.want == "" {
				if err != nil {
					t.Fatal(err)
				}
				return
			}
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Fatalf("got %v, want %s", err, c.want)
			}
		})
	}
}

func TestValidateWithoutClients(t *testing.T) {
	err := Plan{makeFault(Pause, 0, Trigger{}, 1, 0)}.Validate(Limits{})
	if err == nil || !strings.Contains(err.Error(), "clients is 0") {
		t.Error(err)
	}
}

func TestSortIsCanonical(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var plan Plan
		for range rapid.IntRange(0, 8).Draw(t, "faults") {
			f := drawFault(t)
			f.Start %= 3
			f.Target %= 2
			plan = append(plan, f)
		}
		shuffled := append(Plan(nil), plan...)
		r := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "shuffle"), 0))
		r.Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
		plan.sort()
		shuffled.sort()
		if diff := cmp.Diff(plan, shuffled); diff != "" {
			t.Fatal(diff)
		}
		for i := 1; i < len(plan); i++ {
			if plan[i].Start < plan[i-1].Start {
				t.Fatalf("not in the order of starts:\n%s", plan)
			}
		}
	})
}
