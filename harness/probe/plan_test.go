package probe

import (
	"fmt"
	"testing"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/wire"
)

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
		all = append(all, wire.Request{Op: "write", Text: fmt.Sprint("write ", n, " bytes"), Opaque: true})
	}
	return all
}

// probeOf returns a probe without symptoms, and the position of the request that its fault hits, or 0.
func probeOf(p scenario.Point, requests []wire.Request) (*harness.Result, int) {
	r := &harness.Result{Requests: requests, Outcome: &harness.Outcome{Status: harness.ProbeNotReached}}
	r.Scenario.Probe = &scenario.Probe{Point: p}
	r.Outcome.Steps = []harness.StepSpan{{Step: p.Step, End: len(requests)}}
	for i, q := range requests {
		if p.Op == "" || q.Op == p.Op {
			if p.Nth--; p.Nth == 0 {
				r.Outcome.Status = harness.ProbeOK
				return r, i + 1
			}
		}
	}
	return r, 0
}
