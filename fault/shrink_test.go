package fault

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

const budget = 2000

// has reports whether the plan has a fault of kind k that meets all conditions.
func has(p Plan, k Effect, conditions ...func(Fault) bool) bool {
	for _, f := range p {
		holds := f.Effect == k
		for _, c := range conditions {
			holds = holds && c(f)
		}
		if holds {
			return true
		}
	}
	return false
}

func lasting(d time.Duration) func(Fault) bool {
	return func(f Fault) bool { return f.Duration >= d }
}

func amountBeyond(n int64) func(Fault) bool {
	return func(f Fault) bool { return f.Amount >= n && n > 0 || f.Amount <= n && n < 0 }
}

func chanceOf(n int64) func(Fault) bool {
	return func(f Fault) bool { return f.Chance >= n }
}

func activeAt(at time.Duration) func(Fault) bool {
	return func(f Fault) bool { return f.Start <= at && at < f.End() }
}

// noisyPlan returns a plan with many faults and arbitrary numbers.
func noisyPlan() Plan {
	plan := Plan{
		makeFault(Pause, 0, Trigger{Start: 7_123_456_789}, 17_312_345_678, 0),
		makeFault(Pause, 3, Trigger{Start: 7_123_456_789}, 12_345_678_901, 0),
		makeFault(Latency, 1, Trigger{Start: 3_141_592_653}, 27_182_818_284, 1_414_213_562),
		makeFault(LoseReply, 2, Trigger{Start: 9_876_543_210, Chance: 317}, 11_111_111_111, 0),
		makeFault(ClockRate, 2, Trigger{}, 2*time.Minute, -87_654),
		makeFault(ClockJump, 4, Trigger{Start: 33_333_333_333}, 0, -3_725_123_456_789),
		makeFault(Crash, 4, Trigger{Start: 44_444_444_444}, 5_555_555_555, 0),
		makeFault(StoreDown, Store, Trigger{Start: 51_234_567_890}, 6_543_210_987, 0),
		makeFault(LostWrite, Store, Trigger{Start: 66_666_666_666}, 0, 987_654_321),
		makeFault(Pause, 2, Trigger{Start: 12_345_678_901, Class: Writes, Moment: Answered, Nth: 14, Idle: 9_876_543_210}, 13_131_313_131, 0),
	}
	plan.sort()
	return plan
}

func TestShrinkFindsMinimalPlan(t *testing.T) {
	for name, c := range map[string]struct {
		fails func(Plan) bool
		want  string
	}{
		"whatever the plan": {
			func(Plan) bool { return true }, "",
		},
		"one fault, whatever its size": {
			func(p Plan) bool { return has(p, Partition) || has(p, Latency) },
			"0s +1ms latency c1 1ms\n",
		},
		"two faults together": {
			func(p Plan) bool { return has(p, StoreDown) && has(p, ClockJump) },
			"clock-jump c4 -1ms\n0s +1ms store-down store\n",
		},
		"a fault and its time": {
			func(p Plan) bool {
				return has(p, Pause, lasting(10200*time.Millisecond), func(f Fault) bool { return f.Nth == 0 })
			},
			"0s +10.5s pause c3\n",
		},
		"an instant inside a long fault": {
			func(p Plan) bool { return has(p, ClockRate, activeAt(40*time.Second+time.Millisecond/2)) },
			"40s +1ms clock-rate c2 -1ppm\n",
		},
		"a size and its sign": {
			func(p Plan) bool { return has(p, ClockJump, amountBeyond(-int64(31*time.Minute))) },
			"clock-jump c4 -31m0s\n",
		},
		"a rate": {
			func(p Plan) bool { return has(p, ClockRate, amountBeyond(-50_000)) },
			"0s +1ms clock-rate c2 -50000ppm\n",
		},
		"a probability becomes certain": {
			func(p Plan) bool { return has(p, LoseReply, chanceOf(100), lasting(time.Second)) },
			"0s +1s lose-reply c2 100%\n",
		},
		"a probability that may not be certain becomes small": {
			func(p Plan) bool {
				return has(p, LoseReply, chanceOf(100)) && !has(p, LoseReply, chanceOf(400))
			},
			"0s +1ms lose-reply c2 10%\n",
		},
		"a crash without its outage": {
			func(p Plan) bool { return has(p, Crash) },
			"crash c4\n",
		},
		"a fault, whatever its moment": {
			func(p Plan) bool { return has(p, Pause) },
			"0s +1ms pause c2 writes answered nth=1\n",
		},
		"a fault at a late request, long after it": {
			func(p Plan) bool {
				return has(p, Pause, func(f Fault) bool { return f.Idle >= 2500*time.Millisecond && f.Nth > 6 })
			},
			"0s +1ms pause c2 writes answered nth=7 idle=2.5s\n",
		},
		"a start that must be late": {
			func(p Plan) bool {
				return has(p, Crash, func(f Fault) bool { return f.Start > 42*time.Second })
			},
			"1m0s crash c4\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			calls := 0
			got := noisyPlan().Shrink(budget, func(p Plan) bool {
				calls++
				return c.fails(p)
			})
			if diff := cmp.Diff(c.want, got.String()); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
			t.Logf("%d calls", calls)
			if calls > 200 {
				t.Errorf("took %d calls", calls)
			}
		})
	}
}

func TestShrinkContract(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := fullConfig()
		plan := Generate(newSeeded(rapid.Uint64().Draw(t, "seed")), g)
		limits := Limits{g.Clients, g.Until}
		limit := rapid.IntRange(0, 150).Draw(t, "budget")
		// Any deterministic predicate is valid. This one is pseudo-random, so it has no minimal
		// plan.
		jagged := rapid.Uint64().Draw(t, "predicate")
		accepted := map[string]bool{plan.String(): true}
		tried := make(map[string]bool)
		fails := func(p Plan) bool {
			text := p.String()
			if tried[text] {
				t.Fatalf("tried twice:\n%s", text)
			}
			if len(tried) == 0 && text != plan.String() {
				t.Fatalf("tried first:\n%s", text)
			}
			tried[text] = true
			if err := p.Validate(limits); err != nil {
				t.Fatalf("%v\n%s", err, p)
			}
			for i := range p {
				p[i] = Fault{} // stillFails may modify its argument
			}
			if len(tried) == 1 || newSeeded(jagged).Choose(text, 3) == 0 {
				accepted[text] = true
				return true
			}
			return false
		}
		before := plan.String()
		got := plan.Shrink(limit, fails)
		if plan.String() != before {
			t.Fatal("the given plan was changed")
		}
		if !accepted[got.String()] {
			t.Fatalf("returned a plan that does not fail:\n%s", got)
		}
		if len(tried) > limit {
			t.Fatalf("%d calls for a budget of %d", len(tried), limit)
		}
	})
}

func TestShrinkIsDeterministic(t *testing.T) {
	run := func() (order []string) {
		noisyPlan().Shrink(budget, func(p Plan) bool {
			order = append(order, p.String())
			return has(p, Pause, lasting(11*time.Second)) && has(p, LoseReply)
		})
		return order
	}
	if diff := cmp.Diff(run(), run()); diff != "" {
		t.Error(diff)
	}
}

func TestShrinkReturnsPlanUnchanged(t *testing.T) {
	never := func(Plan) bool { t.Error("called"); return true }
	for name, c := range map[string]struct {
		plan   Plan
		budget int
		fails  func(Plan) bool
	}{
		"no budget":       {noisyPlan(), 0, never},
		"negative budget": {noisyPlan(), -1, never},
		"invalid plan":    {Plan{{Effect: Pause}, {Effect: Crash}}, budget, never},
		"does not fail":   {noisyPlan(), budget, func(Plan) bool { return false }},
		"only as it is":   {noisyPlan(), budget, func(p Plan) bool { return p.String() == noisyPlan().String() }},
		"budget of one":   {noisyPlan(), 1, func(Plan) bool { return true }},
	} {
		got := c.plan.Shrink(c.budget, c.fails)
		if diff := cmp.Diff(c.plan, got); diff != "" {
			t.Errorf("%s (-given +got):\n%s", name, diff)
		}
	}
}

func TestShrinkSortsPlan(t *testing.T) {
	plan := Plan{makeFault(Crash, 1, Trigger{Start: 2}, 0, 0), makeFault(Crash, 0, Trigger{Start: 1}, 0, 0)}
	got := plan.Shrink(1, func(Plan) bool { return true })
	if want := (Plan{plan[1], plan[0]}); !cmp.Equal(want, got) {
		t.Errorf("got\n%s", got)
	}
}
