package search

import (
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/locktest/subject"
)

func TestCombinedPassesAllFaults(t *testing.T) {
	base := fixture.Default(t, "reference/combined", "all")
	unmet := func(p verdict.Property) bool {
		// The subject cancels calls by itself, so the oracle's call-returns has to stand in for termination.
		unused := slices.Contains([]string{oracle.Starvation, oracle.Recovery, verdict.Replicated, verdict.Termination}, p.Name) &&
			p.Verdict != verdict.Violation
		return !p.Informational && !unused && p.Verdict != verdict.OK
	}
	c := Campaign{Base: base, First: fixture.FirstSeed(t), Seeds: max(slow.Size(15, 60), fixture.Count(60, 50)), Workers: 2}
	s := campaign(t, c)
	if c.Seeds < 60 && slices.ContainsFunc(s.Properties, unmet) {
		c.Seeds = 60 // the first few seeds may not have used every feature
		s = campaign(t, c)
	}
	for _, p := range s.Properties {
		if unmet(p) {
			t.Errorf("%s is %s: %s", p.Name, p.Verdict, p.Detail)
		}
	}
	for _, f := range s.Failures {
		t.Log(fixture.ReplayHint(f.Scenario))
	}
}

func TestCombinedReplaysFromFile(t *testing.T) {
	for seed := range uint64(5) {
		s := fixture.Draw(t, light(fixture.Short(t, "reference/combined", "all")), seed)
		file, err := s.Encode()
		if err != nil {
			t.Fatal(err)
		}
		decoded, err := scenario.Decode(file)
		if err != nil {
			t.Fatal(err)
		}
		var hashes [2]uint64
		for i, s := range []scenario.Scenario{s, decoded} {
			r, err := random.Run(t.Context(), reference.Combined(), s)
			if err != nil || !r.Seeded {
				t.Fatalf("seed %d is not reproduced by its flags, or failed: %v", seed, err)
			}
			hashes[i] = r.TraceHash
		}
		if hashes[0] != hashes[1] {
			t.Errorf("seed %d with %v: the replay differs", seed, s.Features)
		}
	}
}

func TestCombinedViolationIsShrunkToItsFeature(t *testing.T) {
	tested := reference.Combined()
	withFeatures := tested.WithFeatures
	tested.WithFeatures = func(names []string) (subjects.Subject, error) {
		s, err := withFeatures(names)
		open := s.New
		s.New = func(env subject.Env) (subject.Locker, error) {
			subjects.OracleOf(env).Check(!slices.Contains(names, "warning"), "broke a claim")
			return open(env)
		}
		return s, err
	}
	s := fixture.Draw(t, light(fixture.Short(t, tested.Name, "none")), 1)
	s.Features = []string{"fair", "warning", "panics"}
	r, err := random.Run(t.Context(), tested, s)
	if err != nil {
		t.Fatal(err)
	}
	if r, err = Shrink(t.Context(), tested, r); err != nil {
		t.Fatal(err)
	}
	p, _ := r.Verdict.Property(verdict.APIContract)
	if r.Verdict.Verdict != verdict.Violation || !strings.Contains(p.Detail, "broke a claim") || !slices.Equal(r.Scenario.Features, []string{"warning"}) {
		t.Errorf("the verdict with %q is %s: %s", r.Scenario.Features, r.Verdict.Verdict, p.Detail)
	}
}

func TestWallClockTakeover(t *testing.T) {
	const ok, violation = verdict.OK, verdict.Violation
	for subject, want := range map[string]map[string]verdict.Status{
		"reference/wall-clock": {verdict.MutualExclusion: ok, verdict.LockLinearizability: ok, verdict.Progress: ok},
		"skew-exceeded":        {verdict.MutualExclusion: violation, verdict.TokenOrder: ok, verdict.ProtectedEffectFenced: ok},
	} {
		t.Run(subject, func(t *testing.T) {
			base := light(fixture.Default(t, subject, "clock,crash"))
			s := campaign(t, Campaign{Base: base, First: fixture.FirstSeed(t), Seeds: max(20, fixture.Count(20, 50)), Workers: 2})
			for name, status := range want {
				if p := property(t, s, name); p.Verdict != status {
					t.Errorf("%s is %s, want %s: %s", name, p.Verdict, status, p.Detail)
				}
			}
			if s.Coverage.Takeovers == 0 {
				t.Error("no client took over from a dead holder")
			}
		})
	}
}

// If a random run exceeded the declared skew, that would excuse all the rest of it.
func TestRandomFaultsStayWithinDeclaredSkew(t *testing.T) {
	base := light(fixture.Default(t, "skew-exceeded", "clock"))
	subject := fixture.Subject(t, base)
	subject.Contract.MaxClockSkew = base.TTL / 10 // its Config.MaxClockSkew
	s := campaign(t, Campaign{Base: base, Subject: subject, First: fixture.FirstSeed(t), Seeds: 5, Workers: 2})
	if p := property(t, s, verdict.MutualExclusion); p.Verdict != verdict.OK || p.Lacks != "" {
		t.Errorf("mutual exclusion is %s: %s", p.Verdict, p.Detail)
	}
}
