//go:build sdk

package e2e_test

import (
	"slices"
	"testing"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/servers/sdk"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/subjects/registry"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func probeOn(t *testing.T, subject subjects.Subject, backend string, only ...string) *explore.Summary {
	t.Helper()
	slow.Test(t)
	sdk.Backend(t, backend)
	s, err := explore.Run(t.Context(), subject, scenario.Scenario{Backend: backend}, explore.Config{Backends: sdk.All(), Only: only})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// A busy host may leave probes undecided, but must never cause a violation. A prefix would also select hundreds of
// continuations.
func TestProbeReferenceHasNoViolation(t *testing.T) {
	for _, backend := range []string{"nats", "dynamodb", "kubernetes", "redis", "redis-replica", "postgres", "file"} {
		t.Run(backend, func(t *testing.T) {
			s := probeOn(t, reference.Subject(), backend, "acquire/1/delay-request/cuts-in", "wait/1/delay-request/cuts-in", "release/1/delay-request/cuts-in", "release/1/delay-request",
				"release/1/lose-reply", "release/1/reset-reply", "hold/0/partition", "hold/0/crash", "hold/0/store-restart")
			for _, f := range s.Findings {
				if f.Grade != verdict.GradeLimitation {
					t.Errorf("%s in %s: %s", f.ID, f.Probes[0].Scenario.Probe.Name(), f.Symptom.Detail)
				}
			}
			if s.Count(executor.ProbeOK) == 0 {
				t.Errorf("none of %d probes was ok", len(s.Probes))
			}
		})
	}
}

func TestProbeFindsGetPutRaceOnNATS(t *testing.T) {
	subject, err := registry.Find("natslock")
	if err != nil {
		t.Fatal(err)
	}
	s := probeOn(t, subject, "nats", "acquire/2/delay-request/cuts-in", "acquire/2/delay-request")
	if !slices.ContainsFunc(s.Findings, func(f finding.Finding) bool {
		return f.Kind == "acquire/late/two-holders" && f.Grade == verdict.GradeViolation
	}) {
		t.Errorf("findings: %+v", s.Findings)
	}
}
