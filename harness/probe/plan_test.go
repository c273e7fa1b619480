package probe

import (
	"fmt"
	"slices"
	"testing"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/wire"
)

// Each case has the sizes of a step's opaque writes in two runs without faults, and in the probes. The verdict
// may be ok only if every write got its own fault.
func TestOpaqueWritesThatGrow(t *testing.T) {
	for _, c := range []struct {
		name                string
		first, last, probed []int
		ping                int
		hit                 []int // for each point, the position of the write that it hits, or 0
	}{
		{name: "by a digit", first: []int{245, 1008}, last: []int{245, 1009}, probed: []int{245, 1010}, hit: []int{1, 2}},
		{name: "twice the same", first: []int{1008, 245, 1008}, probed: []int{1009, 245, 1009}, hit: []int{1, 2, 3}},
		{name: "short writes", first: []int{39, 40}, probed: []int{40, 39}, hit: []int{2, 1}},
		{name: "by more than 1% between the samples", first: []int{245, 800}, last: []int{245, 809}, probed: []int{245, 900}, hit: []int{1, 2}},
		{name: "by more than 1% later", first: []int{245, 800}, probed: []int{245, 809}, hit: []int{1, 0}},
		{name: "the second of two alike", first: []int{1000, 1000}, probed: []int{1000, 1100}, hit: []int{1, 0}},
		{name: "neighbors that stay", first: []int{1000, 1005}, probed: []int{1005, 1000}, hit: []int{2, 1}},
		{name: "away from a neighbor", first: []int{1010, 1000}, probed: []int{1011, 1001}, hit: []int{0, 0}},
		{name: "toward a neighbor", first: []int{999, 1010}, probed: []int{1000, 1011}, hit: []int{0, 0}},
		{name: "neighbors between the samples", first: []int{1010, 1000}, last: []int{1011, 1001}, probed: []int{1011, 1001}, hit: []int{1, 2}},
		{name: "a neighbor in one sample", first: []int{1000}, last: []int{1005, 1000}, probed: []int{1005, 1000}, hit: []int{2}},
		{name: "beside a ping", first: []int{201}, ping: 200, probed: []int{200, 201}, hit: []int{2}},
		{name: "within the first sample", first: []int{1008, 245, 1009}, last: []int{1009, 245, 1009}, probed: []int{1009, 245, 1009}, hit: []int{1, 2, 3}},
		{name: "within the last sample", first: []int{1008, 1008}, last: []int{1008, 1009}, probed: []int{1009, 1009}, hit: []int{1, 2}},
		{name: "by position, with too few", first: []int{245, 800}, last: []int{245, 900}, probed: []int{245}, hit: []int{1, 0}},
		{name: "by position, with a ping between", first: []int{245, 800}, last: []int{245, 900}, ping: 40, probed: []int{245, 40, 900}, hit: []int{1, 0}},
		{name: "by position, with a ping after", first: []int{245, 800}, last: []int{245, 900}, ping: 40, probed: []int{245, 900, 40}, hit: []int{1, 2}},
	} {
		if c.last == nil {
			c.last = c.first
		}
		e := &engine{idleOps: map[string]bool{opaqueWrites(c.ping)[0].Op: true}}
		points, _ := e.commonPoints(stepPlan{step: scenario.StepRelease}, opaqueWrites(c.first...), opaqueWrites(c.last...))
		var summary Summary
		var hit []int
		for _, p := range points {
			r, position := probeOf(p, opaqueWrites(c.probed...))
			if e.discountMisaimed(r); r.Outcome.Status == harness.ProbeNotReached {
				position = 0
			}
			summary.Probes, hit = append(summary.Probes, r), append(hit, position)
		}
		verdict, reason := summary.Verdict()
		if !slices.Equal(hit, c.hit) || (reason == "") == slices.Contains(hit, 0) {
			t.Errorf("%s: hit the writes %v, want %v; verdict %v %s", c.name, hit, c.hit, verdict, reason)
		}
	}
}

func TestUnneededPollIsNoReasonForUnknown(t *testing.T) {
	for step, requests := range map[scenario.Step][]wire.Request{
		scenario.StepWait:    opaqueWrites(300),
		scenario.StepAcquire: {{Op: "SETNX"}},
	} {
		r, _ := probeOf(scenario.Point{Step: step, Index: 2, Op: requests[0].Op, Nth: 2}, requests)
		if _, reason := (&Summary{Probes: []*harness.Result{r}}).Verdict(); reason != "" {
			t.Errorf("%s: %s", step, reason)
		}
	}
}

func opaqueWrites(sizes ...int) (all []wire.Request) {
	for _, n := range sizes {
		all = append(all, wire.Request{Op: fmt.Sprint(n, " bytes"), Opaque: true})
	}
	return all
}

// probeOf returns a probe without symptoms, and the position of the request that its fault hits, or 0.
func probeOf(p scenario.Point, requests []wire.Request) (*harness.Result, int) {
	r := &harness.Result{Requests: requests, Outcome: &harness.Outcome{Status: harness.ProbeNotReached}}
	r.Scenario.Probe = &scenario.Probe{Point: p}
	r.Outcome.Steps = []harness.StepSpan{{Step: p.Step, End: len(requests)}}
	for i, q := range requests {
		if p.Op == "" || q.Is(p.Op) {
			if p.Nth--; p.Nth == 0 {
				r.Outcome.Status = harness.ProbeOK
				return r, i + 1
			}
		}
	}
	return r, 0
}
