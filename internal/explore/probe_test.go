package explore_test

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/registry"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/locktest/subject"
)

// watchable is a simulated store without surprises.
var watchable = scenario.Scenario{World: &scenario.Variant{Watch: true}}

func run(t *testing.T, subject subjects.Subject, s scenario.Scenario, c explore.Config) *explore.Summary {
	t.Helper()
	if len(c.Backends) == 0 && slow.Race {
		t.Skip("many long simulations; run it without -race")
	}
	summary, err := explore.Run(t.Context(), subject, s, c)
	if err != nil {
		t.Fatal(err)
	}
	return summary
}

// allOr selects all probes if slow tests are enabled, and otherwise the named ones.
func allOr(names ...string) explore.Config { return slow.Size(only(names...), explore.Config{}) }

// sample names a few probes of each step, for the quick tests of correct locks.
var sample = []string{
	script.Hold, "A.acquire+B.wait", "acquire/1/lose-reply", "acquire/1/reset-reply/retries", "acquire/1/pause",
	"hold/0/partition", "hold/0/pause", "waiting/0/partition", "release/1/delay-request",
}

func builtIn(t *testing.T, name string) subjects.Subject {
	t.Helper()
	subject, err := registry.Find(name)
	if err != nil {
		t.Fatal(err)
	}
	return subject
}

// ids returns the IDs of the violations, or of the limitations.
func ids(s *explore.Summary, limitations bool) []string {
	var all []string
	for _, f := range s.Findings {
		if (f.Grade == verdict.GradeLimitation) == limitations && f.Grade != verdict.GradeWarning {
			all = append(all, kinds(f)...)
		}
	}
	return all
}

func wantVerdict(t *testing.T, s *explore.Summary, want verdict.Status) {
	t.Helper()
	if got, reason := s.Verdict(); got != want {
		t.Errorf("verdict %s (%s), want %s", got, reason, want)
		for _, f := range s.Findings {
			t.Logf("%s in %s: %s", f.ID, f.Probes[0].Scenario.Probe.Name(), f.Symptom.Detail)
		}
	}
}

func TestCorrectLocksPass(t *testing.T) {
	stale := []string{"lock/any/stale-holder"}
	for name, c := range map[string]struct {
		toy         toy
		limitations []string
	}{
		"deadline":              {toy{}, nil},
		"renewed":               {toy{renews: true}, nil},
		"watch":                 {toy{watches: true}, nil},
		"reentrant":             {toy{reentrant: true, renews: true}, nil},
		"no deadline":           {toy{noDeadline: true}, stale},
		"renewed, no deadline":  {toy{renews: true, noDeadline: true}, stale},
		"loss signal":           {toy{renews: true, noDeadline: true, signals: true}, stale},
		"session":               {toy{renews: true, signals: true, session: true}, nil},
		"adoption":              {toy{adopts: true}, nil},
		"adoption, no deadline": {toy{adopts: true, noDeadline: true}, stale},
		"ticks":                 {toy{renews: true, ticks: true}, nil},
		"adoption, renewed":     {toy{adopts: true, repeats: true, renews: true}, nil},
		"pings":                 {toy{renews: true, pings: true}, nil},
		"session, no deadline":  {toy{renews: true, signals: true, session: true, noDeadline: true}, stale},
		"manual":                {toy{manual: true}, nil},
		"manual, no deadline":   {toy{manual: true, noDeadline: true}, stale},
		"renewal unsupported":   {toy{manual: true, declinesRenewal: true}, nil},
		"one lease for threads": {toy{sharedByThreads: true}, []string{"lock/any/shared-by-threads"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := allOr(sample...)
			if c.toy.sharedByThreads {
				config.Only = []string{"threads"}
			}
			s := run(t, c.toy.subject(), watchable, config)
			wantVerdict(t, s, verdict.OK)
			if got := ids(s, true); !slices.Equal(got, c.limitations) {
				t.Errorf("limitations %q, want %q", got, c.limitations)
			}
			if n := s.Count(executor.ProbeNotReached); n > 0 {
				t.Errorf("%d probes were not reached", n)
			}
			m := s.Profile
			if m.Renewed != c.toy.renews || m.Deadline == c.toy.noDeadline || m.LossSignal != c.toy.signals || (m.RenewEvery > 0) != c.toy.renews ||
				m.Session != c.toy.session {
				t.Errorf("profile %+v", m)
			}
			if ttl := s.Scenario.TTL; m.Lease < ttl*9/10 || m.Lease > ttl || m.Takeover < m.Lease || m.Takeover > ttl*11/10 {
				t.Errorf("lease %s and takeover %s, with a ttl of %s", m.Lease, m.Takeover, ttl)
			}
		})
	}
}

// A waiter that is slow, or never wakes, does not make the lock stuck.
func TestSleepingWaiters(t *testing.T) {
	for want, c := range map[verdict.SymptomKind]struct {
		toy     toy
		verdict verdict.Status
	}{
		verdict.SlowWaiter:  {toy{renews: true, backsOff: true}, verdict.OK},
		verdict.StuckWaiter: {toy{renews: true, oversleeps: true}, verdict.Violation},
	} {
		s := run(t, c.toy.subject(), watchable, only(script.Marathon))
		wantVerdict(t, s, c.verdict)
		if len(s.Findings) != 1 || s.Findings[0].Symptom.Kind != want {
			t.Errorf("got %d findings, among them the violations %q; want one of %s", len(s.Findings), ids(s, false), want)
		}
	}
}

// showing returns the names of a few probes that show the findings of a kind.
func showing(kind string) []string {
	if name, _, ok := strings.Cut(kind, "/no-fault/"); ok {
		return []string{name}
	}
	switch step, _, _ := strings.Cut(kind, "/"); step {
	case "acquire":
		return []string{"acquire/1/reset", "wait/1/reset"}
	case "release":
		return []string{"release/1/reset-request", "release/2/delay-request", "hold/0/partition/l"}
	case "second-fault":
		return []string{"hold/2/delay-reply/brief/then/0/partition/tries"}
	default:
		return []string{"hold/0/partition", "hold/0/partition/l", "release/2/lose-reply", script.Crashed}
	}
}

func TestBugsAreFoundAndNamed(t *testing.T) {
	for _, c := range []struct {
		toy       toy
		id, probe string
	}{
		{toy{readThenRemove: true}, "release/late/two-holders", "release/2/delay-request"},
		{toy{readThenRemove: true, noDeadline: true}, "release/late/two-holders", ""},
		{toy{ownerIsClient: true}, "release/late/two-holders", ""},
		{toy{ownerIsClient: true, noDeadline: true}, "release/late/two-holders", ""},
		{toy{renews: true, renewsLatestOnly: true}, "A.acquire+A.acquire-other/no-fault/lease-lost", ""},
		{toy{renews: true, noDeadline: true, renewsLatestOnly: true}, "A.acquire+A.acquire-other/no-fault/two-holders", ""},
		{toy{renews: true, noDeadline: true, fragileAfterWait: true}, "renewal/interrupted/two-holders", "B.acquire+A.wait+B.release+pass/1/reset-request"},
		{toy{neverSignals: true}, "renewal/any/never-told", ""},
		{toy{renews: true, neverSignals: true}, "renewal/any/never-told", ""},
		{toy{renews: true, renewalFromReply: true}, "second-fault/interrupted/two-holders", "hold/2/pause"}, // it shrinks to one fault
		{toy{renews: true, wallClock: true}, "second-fault/interrupted/two-holders", "hold/0/clock-behind/then/0/partition/tries"},
		{toy{releaseNothing: true}, "A.acquire/no-fault/not-freed", ""},
		{toy{leaseFromFirstTry: true}, "lock/any/expired-grant", ""},
		{toy{renews: true, noDeadline: true, signals: true, renewalRecreates: true}, "renewal/any/never-told", ""},
		{toy{renews: true, renewsAfterCancel: true}, "acquire/canceled/stuck", "acquire/1/delay-reply/cancels-early"},
		{toy{renews: true, renewsAfterRelease: true}, "A.acquire/no-fault/requests-continue", ""},
		{toy{renews: true, noDeadline: true, renewerDies: true}, "reuse/any/two-holders", ""},
		{toy{renews: true, renewerDies: true}, "reuse/any/lease-lost", ""},
		{toy{renews: true, renewerDies: true, session: true}, "reuse/any/lease-lost", ""},
		{toy{renews: true, signals: true, cleansUpLate: true, session: true}, "reuse/any/two-holders", ""},
		{toy{renews: true, renewerRests: true, pings: true}, "reuse/any/lease-lost", ""},
		{toy{watches: true, watchesTooLate: true}, "acquire/late/missed-release", "wait/2/delay-request/cuts-in-and-leaves"},
		{toy{hangsAfterError: true}, "release/interrupted/call-hangs", ""},
		{toy{errorIsSuccess: true, noDeadline: true}, "acquire/interrupted/two-holders", ""},
		{toy{adopts: true, adoptionOnlyReads: true}, "acquire/interrupted/two-holders", "acquire/1/lose-reply/retries"},
		{toy{adopts: true, adoptionOnlyReads: true, noDeadline: true}, "acquire/interrupted/two-holders", "acquire/1/lose-reply/retries"},
		{toy{renews: true, adopts: true, adoptionOnlyReads: true}, "second-fault/interrupted/two-holders", "acquire/1/lose-reply/retries/then/0/partition/tries"},
		{toy{renews: true, adopts: true, repeats: true, adoptionOnlyReads: true}, "second-fault/interrupted/two-holders", "acquire/1/delay-reply/then/0/partition/tries"},
		{toy{adopts: true, adoptionCounts: true}, "A.release/after-fault/not-freed", "acquire/1/lose-reply/retries/A.release"},
		{toy{renews: true, adopts: true, adoptionCounts: true}, "A.release/after-fault/not-freed", "acquire/1/lose-reply/retries/A.release"},
		{toy{renews: true, adopts: true, repeats: true, adoptionCounts: true}, "A.release/after-fault/not-freed", "acquire/1/lose-reply/retries/A.release"},
		{toy{reentrant: true, innerReleaseFrees: true}, "A.acquire+A.reenter/no-fault/two-holders", ""},
		{toy{renews: true, noDeadline: true, renewsOnce: true}, "A.acquire/no-fault/two-holders", ""},
		{toy{manual: true, renewalOnlyReads: true}, "A.acquire+A.renew+pass/no-fault/two-holders", ""},
		{toy{manual: true, renewalOnlyReads: true, noDeadline: true}, "A.acquire+A.renew+pass/no-fault/two-holders", ""},
		{toy{renews: true, wakeUpIsHandOff: true}, "A.acquire+B.wait+C.wait+C.cancel/no-fault/two-holders", ""},
		{toy{renews: true, renewalsAddUp: true}, "marathon-crash/no-fault/stuck-waiter", "marathon-crash"}, // only its waiter sleeps
		{toy{failsSometimes: true}, "A.acquire/no-fault/call-fails", ""},
		{toy{renews: true, waitFails: true}, "A.acquire+B.wait/no-fault/call-fails", ""},
		{toy{giveUpAfterError: true}, "acquire/interrupted/stuck-waiter", ""},
	} {
		t.Run(c.id, func(t *testing.T) {
			t.Parallel()
			subject, names := c.toy.subject(), showing(c.id)
			if c.probe != "" {
				names = append(names, c.probe)
			}
			s := run(t, subject, watchable, allOr(names...))
			wantVerdict(t, s, verdict.Violation)
			i := slices.IndexFunc(s.Findings, func(f finding.Finding) bool {
				return slices.Contains(kinds(f), c.id) && f.Grade == verdict.GradeViolation
			})
			if i < 0 {
				t.Fatalf("found only %q", ids(s, false))
			}
			f := s.Findings[i]
			first := f.Probes[0]
			if name := first.Scenario.Probe.Name(); c.probe != "" && name != c.probe || f.Shown != 2 || f.Runs != 2 {
				t.Errorf("shown by %s in %d of %d runs, want %s in 2 of 2", name, f.Shown, f.Runs, c.probe)
			}
			encoded, err := first.Scenario.Encode()
			if err != nil {
				t.Fatal(err)
			}
			saved, err := scenario.Decode(encoded)
			if err != nil {
				t.Fatal(err)
			}
			again, err := explore.Replay(t.Context(), subject, saved)
			if err != nil || again.TraceHash != first.TraceHash || again.Verdict.Verdict != verdict.Violation {
				t.Errorf("the replay differs: %v", err)
			}
		})
	}
}

// Each lock miscounts its lease after the first fault. Its next renewal repairs that, so only the cut shows it.
func TestCutComesBeforeTheNextRenewal(t *testing.T) {
	for parent, c := range map[string]struct{ correct, faulty toy }{
		"hold/2/delay-reply/brief": {toy{renews: true, ticks: true}, toy{renews: true, ticks: true, renewalFromReply: true}},
		"acquire/1/delay-reply": {
			toy{renews: true, adopts: true, repeats: true}, toy{renews: true, adopts: true, repeats: true, adoptionOnlyReads: true},
		},
	} {
		t.Run(parent, func(t *testing.T) {
			name := parent + "/then/0/partition/tries"
			wantVerdict(t, run(t, c.correct.subject(), watchable, only(name)), verdict.OK)
			// A probe is followed up only if it has passed.
			violation(t, run(t, c.faulty.subject(), watchable, only(name)), name, verdict.TwoHolders)
		})
	}
}

// Without a deadline, the end of a session can explain an overlap. That must not hide these bugs.
func TestSessionExcusesOnlyItsOwnExpiry(t *testing.T) {
	for _, c := range []struct {
		toy       toy
		id, probe string
	}{
		{toy{sessionEndsUnseen: true}, "renewal/any/never-told", "acquire/1/partition"},
		{toy{renewerDies: true}, "reuse/any/two-holders", "hold/0/partition"},
		{toy{ownerIsClient: true}, "release/late/two-holders", "hold/0/partition/l"},
	} {
		c.toy.session, c.toy.renews, c.toy.noDeadline, c.toy.signals = true, true, true, true
		subject := c.toy.subject()
		subject.LossSignal = true
		s := run(t, subject, watchable, explore.Config{Only: []string{c.probe}})
		if got := ids(s, false); !s.Profile.Session || !slices.Contains(got, c.id) {
			t.Errorf("%s: session %t, violations %q, want %s", c.probe, s.Profile.Session, got, c.id)
		}
	}
}

// The release is also late after a clock fault, which is then not the cause.
func TestOneBugIsOneFinding(t *testing.T) {
	s := run(t, toy{releaseAnyLease: true}.subject(), watchable, explore.Config{})
	if s.Findings[0].Kind != "release/late/two-holders" || slices.ContainsFunc(s.Findings[1:], finding.Finding.Fails) {
		t.Errorf("violations %q", ids(s, false))
	}
}

func TestStrictMakesLimitationsViolations(t *testing.T) {
	s := run(t, toy{noDeadline: true}.subject(), watchable, explore.Config{Strict: true, Only: []string{"hold/0"}})
	wantVerdict(t, s, verdict.Violation)
	if got := ids(s, false); !slices.Equal(got, []string{"lock/any/stale-holder"}) {
		t.Errorf("violations %q", got)
	}
}

func TestDeclaredLossSignalMustBeGiven(t *testing.T) {
	subject := toy{renews: true, noDeadline: true}.subject()
	subject.LossSignal = true
	if got := ids(run(t, subject, watchable, explore.Config{Only: []string{"hold/0"}}), false); !slices.Equal(got, []string{"renewal/any/never-told", "renewal/any/told-late"}) {
		t.Errorf("violations %q", got)
	}
}

func TestAcceptedFindingsPassAndNewOnesFail(t *testing.T) {
	c := explore.Config{Accepted: []string{"release/late/two-holders:release/2/delay-request:Get,Remove"}, Only: []string{"release"}}
	wantVerdict(t, run(t, toy{readThenRemove: true}.subject(), watchable, c), verdict.Violation)
	c.Accepted = append(c.Accepted, "release/late/lease-lost:release/2/delay-request:Get,Remove")
	wantVerdict(t, run(t, toy{readThenRemove: true}.subject(), watchable, c), verdict.OK)
	wantVerdict(t, run(t, toy{readThenRemove: true, hangsAfterError: true}.subject(), watchable, c), verdict.Violation)
}

// That every release reports a loss is no set-up error: the lock may exclude nobody.
func TestLockThatStoresNothing(t *testing.T) {
	s := run(t, toy{storesNothing: true}.subject(), watchable, explore.Config{Only: []string{"hold"}})
	if got := ids(s, false); !slices.ContainsFunc(got, func(id string) bool { return strings.HasSuffix(id, "no-fault/two-holders") }) {
		t.Errorf("violations %q", got)
	}
}

func TestSetupErrors(t *testing.T) {
	for want, toy := range map[string]toy{
		"cannot acquire the lock without faults: connection refused": {unreachable: true},
		"cannot acquire the lock without faults: invalid expiry":     {failsAfterWrite: true},
		"accept that time with --ttl 5m0s":                           {lease: 5 * time.Minute},
	} {
		if _, err := explore.Run(t.Context(), toy.subject(), watchable, explore.Config{}); !errors.Is(err, executor.ErrSetup) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want a set-up error with %q", err, want)
		}
	}
	if _, err := explore.Run(t.Context(), toy{}.subject(), watchable, explore.Config{Only: []string{"once", "relaese"}}); err == nil {
		t.Error("a prefix that selects nothing was accepted")
	}
}

func TestInterruptedRunIsNotOK(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	s, err := explore.Run(ctx, toy{}.subject(), watchable, explore.Config{Progress: func(p explore.Progress) {
		if p.Done >= 50 {
			cancel()
		}
	}})
	if err != nil || !s.Interrupted || len(s.Probes) >= s.Planned {
		t.Fatalf("%v, %+v", err, s)
	}
	wantVerdict(t, s, verdict.Unknown)
}

func TestVerdictNeedsEveryFirstRequestReached(t *testing.T) {
	result := func(index int, status executor.ProbeStatus) *executor.Result {
		p := &script.Probe{Fault: fault.Fault{Effect: fault.DelayRequest, Trigger: fault.Trigger{Nth: 1}}, Point: script.Point{Step: script.StepAcquire, Index: index}}
		return &executor.Result{Scenario: scenario.Scenario{Probe: p}, Outcome: &executor.Outcome{Status: status}}
	}
	ok := result(1, executor.ProbeOK)
	wantVerdict(t, &explore.Summary{Probes: []*executor.Result{ok, result(1, executor.ProbeNotReached)}}, verdict.OK)
	wantVerdict(t, &explore.Summary{Probes: []*executor.Result{ok, result(2, executor.ProbeNotReached)}}, verdict.Unknown)
	wantVerdict(t, &explore.Summary{Probes: []*executor.Result{ok, result(1, executor.ProbeUnknown)}}, verdict.Unknown)
	wantVerdict(t, &explore.Summary{}, verdict.Unknown)

	stalled := result(1, executor.ProbeUnknown)
	stalled.Verdict.Verdict = verdict.OK
	stalled.Verdict.Symptoms = []verdict.Symptom{{Kind: verdict.Blocked, Grade: verdict.GradeWarning, Undecided: true}}
	wantVerdict(t, &explore.Summary{Probes: []*executor.Result{ok, stalled}}, verdict.OK)
	stalled.Verdict.Verdict = verdict.Unknown
	stalled.Verdict.Symptoms = append(stalled.Verdict.Symptoms, verdict.Symptom{Kind: verdict.Stuck, Undecided: true})
	wantVerdict(t, &explore.Summary{Probes: []*executor.Result{ok, stalled}}, verdict.Unknown)
}

// A seed selects the features of the store. The lock is probed on four stores, and each of its variants on one of
// them, which changes with the first seed.
func TestReferencePasses(t *testing.T) {
	const stores = 4
	passes := func(name string, seed uint64) {
		s := run(t, builtIn(t, name), scenario.Scenario{Seed: seed}, allOr(sample...))
		if wantVerdict(t, s, verdict.OK); len(s.Findings) > 0 {
			t.Errorf("%s, seed %d: %q", name, seed, ids(s, true))
		}
	}
	for seed := range slow.Size[uint64](1, stores) {
		passes("reference", seed)
	}
	first := fixture.FirstSeed(t)
	for i, variant := range slow.Size(nil, []string{"fair", "semaphore", "election"}) {
		passes("reference/"+variant, (first+uint64(i))%stores)
	}
}

// The try of this subject writes to the record, so one that only the run without faults makes would add a
// conflict to the release there.
func TestPlannedRequestsAreReached(t *testing.T) {
	slow.Test(t)
	s := run(t, rwToy{refusalsWrite: true}.subject(), scenario.Scenario{Seed: 2}, explore.Config{Only: []string{"release-shared/"}})
	if n := s.Count(executor.ProbeNotReached); n > 0 {
		t.Errorf("%d of %d probes were not reached", n, len(s.Probes))
	}
}

// Without promises, the order of tokens does not give the gap away. The mutant reads and writes to release,
// so its gap is before the third request.
func TestDowngradeMustNotLetGo(t *testing.T) {
	for name, want := range map[string]bool{"rwlock": false, "downgrade-lets-go": true} {
		subject := builtIn(t, name)
		subject.Promises, subject.Guarantees = nil, nil
		found := ids(run(t, subject, watchable, only(slow.Size("downgrade/3/delay-request", "downgrade/"))), false)
		gap := slices.ContainsFunc(found, func(id string) bool { return strings.HasSuffix(id, string(verdict.TwoHolders)) })
		if gap != want {
			t.Errorf("%s: found %q", name, found)
		}
	}
}

func TestLiveProbesShareClients(t *testing.T) {
	slow.Test(t)
	c := explore.Config{Backends: []backend.Kind{backend.Memory()}, Only: []string{"release/1/delay-request/cuts-in", "release/1/pause", "release/1/reset-reply", "once"}}
	s := run(t, builtIn(t, "reference"), scenario.Scenario{Backend: "memory"}, c)
	if len(s.Findings) > 0 || s.Count(executor.ProbeOK) == 0 {
		t.Errorf("findings %q, and %d probes ok", ids(s, false), s.Count(executor.ProbeOK))
	}
	if !slices.ContainsFunc(s.NotTested, func(n workload.NotTested) bool { return strings.Contains(n.What, "pause") }) {
		t.Errorf("a client in this process cannot be paused, but not tested is only %v", s.NotTested)
	}
}

// One new client that fails costs its probe. If all do, there is no point in going on.
func TestSetupErrorAfterMeasurement(t *testing.T) {
	slow.Test(t)
	// There must be more probes than the measurement has left sets of clients, and none may restart one.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	only := []string{"acquire/1/delay", "acquire/1/delay-request/cuts-in", "release/1/delay", "release/1/delay-request/cuts-in"}
	var measured atomic.Bool
	tested := builtIn(t, "reference")
	newClient := tested.New
	tested.New = func(env subject.Env) (subject.Locker, error) {
		if measured.Load() {
			return toy{releaseFails: true}.subject().New(env)
		}
		return newClient(env)
	}
	s, err := explore.Run(t.Context(), tested, scenario.Scenario{Backend: "memory"}, explore.Config{
		Backends: []backend.Kind{backend.Memory()}, Only: only, Progress: func(p explore.Progress) { measured.Store(p.Planned > 0) },
	})
	if !errors.Is(err, executor.ErrSetup) || !strings.Contains(err.Error(), "worked at first") {
		t.Errorf("got error %v, and the summary %+v", err, s)
	}
}

// kinds returns the kind of a finding, and of those that are folded into it.
func kinds(f finding.Finding) (all []string) {
	for _, id := range f.IDs() {
		kind, _, _ := strings.Cut(id, ":")
		all = append(all, kind)
	}
	return all
}

// withBareIDs returns c with bare IDs in place of its exact ones.
func withBareIDs(c explore.Config) explore.Config {
	c.AcceptedFindings = c.Accepted
	c.Accepted = nil
	return c
}

// All these bugs are of the kind release/late/two-holders.
func TestBaselineAcceptsOnlyItsOwnBug(t *testing.T) {
	toys := []toy{{readThenRemove: true}, {releaseAnyLease: true}, {ownerIsClient: true}}
	only := slow.Size([]string{"release/1/delay-request", "release/2/delay-request", "hold/0/partition/l"}, []string{"release/", "hold/0/"})
	for i, known := range toys {
		var accepted []string
		for _, f := range run(t, known.subject(), watchable, explore.Config{Only: only}).Findings {
			accepted = append(accepted, f.IDs()...)
		}
		for j, other := range toys {
			s := run(t, other.subject(), watchable, explore.Config{Only: only, Accepted: accepted})
			if status, _ := s.Verdict(); (status == verdict.OK) != (i == j) {
				t.Errorf("the baseline %q gives %+v the verdict %s", accepted, other, status)
			}
		}
	}
}

func TestOnlySelectsByName(t *testing.T) {
	for name, want := range map[string][]string{
		"hold":                           {"hold"},
		"release/2/delay-request":        {"release/2/delay-request"},
		"release/1/lose":                 {"release/1/lose-request", "release/1/lose-request/cancels-early", "release/1/lose-reply"},
		"releases":                       {"waiting/0/partition/releases"},
		"store-restart/long":             {"hold/0/store-restart/long", "waiting/0/store-restart/long"},
		"release/3/delay-request/leaves": {"release/1/delay-request/leaves", "release/2/delay-request/leaves"},
	} {
		var got []string
		for _, r := range run(t, toy{}.subject(), watchable, explore.Config{Only: []string{name}}).Probes {
			if p := r.Scenario.Probe; p.Then == "" && !p.HasSecond() {
				got = append(got, p.Name())
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s selects %q, want %q", name, got, want)
		}
	}
	// This lock sends no request while it is held.
	wantVerdict(t, run(t, toy{}.subject(), watchable, explore.Config{Only: []string{"hold/1/lose-reply"}}), verdict.OK)
}

// Such a name used to select a script without any fault, which passed.
func TestOnlyRefusesFaultThatIsNotProbed(t *testing.T) {
	for _, name := range []string{"release/1/duplicate-request", "release/1/conflict-reply", "waiting/0/latency", "hold/1/crash/brief", "latency"} {
		if _, err := explore.Run(t.Context(), toy{}.subject(), watchable, explore.Config{Only: []string{name}}); err == nil {
			t.Errorf("%s was accepted", name)
		}
	}
}

func TestViolationWhileMeasuringIsAFinding(t *testing.T) {
	for _, c := range []struct {
		toy  toy
		only string
	}{{toy{releaseNothing: true}, "once"}, {toy{shortLease: true}, "A.try"}, {toy{shortLease: true}, "downgrade/1/crash"}} {
		wantVerdict(t, run(t, c.toy.subject(), watchable, only(c.only)), verdict.Violation)
	}
}

func TestOneBugHasOneID(t *testing.T) {
	for _, c := range []struct {
		toy  toy
		only []string
	}{
		{toy{readThenRemove: true}, []string{"release/"}},
		{toy{releaseAnyLease: true}, []string{"release/", "hold/0/"}},
		{toy{renews: true, renewsAfterCancel: true}, []string{"acquire/1/delay"}},
	} {
		config := allOr(c.only...)
		config.Exhaustive = true
		var lines []string
		lines, config.Accepted = updateBaseline(t, run(t, c.toy.subject(), watchable, config))
		if len(lines) != 1 {
			t.Errorf("%+v has the lines %q", c.toy, lines)
		}
		wantVerdict(t, run(t, c.toy.subject(), watchable, config), verdict.OK)
	}
}

func TestOneIDAcceptsAFindingOfALibrary(t *testing.T) {
	lock := toy{readThenRemove: true}
	c := explore.Config{Only: []string{"release/2/delay-request"}, Exhaustive: true}
	known := run(t, lock.subject(), watchable, c).Findings[0]
	if len(known.Also) == 0 {
		t.Fatalf("%s covers no other failure", known.ID)
	}
	c.AcceptedFindings = []string{known.ID}
	wantVerdict(t, run(t, lock.subject(), watchable, c), verdict.OK)
}

// Only a probe with two faults shows the second bug.
func TestBaselineAcceptsNoFollowUpOfAnotherCall(t *testing.T) {
	known := toy{renews: true, readThenRemove: true}
	c := only("release/2/delay-request", "hold/0/clock-behind/then/0/partition/tries")
	c.Accepted = baselineOf(t, run(t, known.subject(), watchable, c))
	wantVerdict(t, run(t, known.subject(), watchable, c), verdict.OK)
	known.wallClock = true
	wantVerdict(t, run(t, known.subject(), watchable, withBareIDs(c)), verdict.Violation)
	wantVerdict(t, run(t, known.subject(), watchable, c), verdict.Violation)
}

// The victim acquires again right after the fault, and that lease is never renewed. The simpler probe, which runs
// to shrink the finding, shows the same for a later lease.
func TestLeaseAfterTheFaultMustBeKept(t *testing.T) {
	subject := toy{renews: true, renewerRests: true}.subject()
	s := run(t, subject, watchable, explore.Config{Only: []string{"hold/0/partition/leaves"}})
	if got := ids(s, false); !slices.Equal(got, []string{"reuse/any/lease-lost", "retry/any/lease-lost"}) {
		t.Errorf("violations %q", got)
	}
}

// The verdict of every probe follows from the history in its folder, and its replay gives the same.
func TestCheckAgreesWithReplay(t *testing.T) {
	names := []string{"natslock"}
	if slow.Enabled() {
		names = []string{"natslock", "lockgate", "doclock", "dynamolock", "reference"}
	}
	for _, name := range names {
		subject, config := builtIn(t, name), allOr(sample...)
		if name == "reference" { // it has thousands of probes, and all pass
			config = only(sample...)
		}
		for _, r := range run(t, subject, scenario.Scenario{}, config).Probes {
			var file bytes.Buffer
			if err := history.Write(&file, r.Params, r.History); err != nil {
				t.Fatal(err)
			}
			p, h, err := history.Read(&file)
			again, replayErr := explore.Replay(t.Context(), subject, r.Scenario)
			if err := errors.Join(err, replayErr); err != nil {
				t.Fatal(err)
			}
			checked, was := linearizability.Check(t.Context(), p, h).Verdict, r.Verdict.Verdict
			if checked != was || again.Verdict.Verdict != was || again.TraceHash != r.TraceHash {
				t.Errorf("%s, %s: %s, checked %s, replayed %s", name, r.Scenario.Probe.Name(), was, checked, again.Verdict.Verdict)
			}
		}
	}
}

// Both bugs give two holders, but the race needs no lease to run out.
func TestBaselineOfAFaultlessFindingAcceptsNoRace(t *testing.T) {
	known, c := toy{renews: true, noDeadline: true, renewsOnce: true}, explore.Config{Only: []string{"hold", slow.Size("release/2/delay-request", "release/")}}
	for _, f := range run(t, known.subject(), watchable, c).Findings {
		c.Accepted = append(c.Accepted, f.IDs()...)
	}
	wantVerdict(t, run(t, known.subject(), watchable, c), verdict.OK)
	known.readThenRemove = true
	wantVerdict(t, run(t, known.subject(), watchable, withBareIDs(c)), verdict.Violation)
	wantVerdict(t, run(t, known.subject(), watchable, c), verdict.Violation)
}

// Only scripts that contain the failing call show the two holders.
func TestFailingCallHidesNoTwoHolders(t *testing.T) {
	lock, c := toy{failsIfOwn: true}, explore.Config{Only: []string{"A.acquire+A2.t"}}
	for _, f := range run(t, lock.subject(), watchable, c).Findings {
		c.Accepted = append(c.Accepted, f.IDs()...)
	}
	wantVerdict(t, run(t, lock.subject(), watchable, c), verdict.OK)
	lock.freesAfterFailure = true
	for _, c := range []explore.Config{c, withBareIDs(c), allOr(c.Only...)} {
		s := run(t, lock.subject(), watchable, c)
		if f := s.Findings[0]; !f.Fails() || f.Symptom.Kind != verdict.TwoHolders {
			t.Errorf("with the baseline %q, found %q", c.Accepted, ids(s, false))
		}
	}
}

// Our lock repeats a renewal that is delayed, and so keeps its lease.
func TestDelayedRequestMeetsTheNextHolder(t *testing.T) {
	h := run(t, builtIn(t, "reference"), watchable, explore.Config{Only: []string{"hold/1/delay-request"}}).Probes[0].History
	granted := slices.IndexFunc(h, func(e history.Event) bool {
		return e.Op == history.OpAcquire && e.Phase == history.OK && e.Client == script.Contender
	})
	arrived := slices.IndexFunc(h, func(e history.Event) bool { return e.Op == history.OpFault && e.Phase == history.OK })
	if granted < 0 || granted > arrived {
		t.Errorf("the contender's grant is event %d, and the end of the delay %d", granted, arrived)
	}
}

func TestTakeoversAreContended(t *testing.T) {
	r := run(t, toy{}.subject(), watchable, explore.Config{Only: []string{"takeover-burst"}}).Probes[0]
	crash := slices.IndexFunc(r.History, func(e history.Event) bool { return e.Op == history.OpCrash })
	open, contended := map[string]int{}, map[string]bool{}
	for _, e := range r.History[crash:] {
		if e.Op == history.OpAcquire && e.Phase == history.Invoke {
			open[e.Lock]++
		} else if e.Op == history.OpAcquire {
			contended[e.Lock] = contended[e.Lock] || open[e.Lock] == script.Roles
			open[e.Lock]--
		}
	}
	maps.DeleteFunc(contended, func(_ string, all bool) bool { return !all })
	if len(contended) < 10 || r.Outcome.Status != executor.ProbeOK {
		t.Errorf("all roles tried %d locks at once; the probe is %s", len(contended), r.Outcome.Status)
	}
}

// The release is one request, so only a fault that keeps it from the server leaves something to repeat.
func TestReleaseThatNeverArrivedIsRepeated(t *testing.T) {
	for _, once := range []bool{true, false} {
		s := run(t, toy{releaseAnyLease: true, releasesOnce: once}.subject(), watchable, explore.Config{Only: []string{"cancels", "cancels-early"}})
		if found := slices.Contains(ids(s, false), "A.release/after-fault/not-freed"); found != once {
			t.Errorf("with releasesOnce %t, found %q", once, ids(s, false))
		}
	}
}

// The contender's lease ends while the script waits for the victim's loss signal.
func TestFixedLeaseThatOutlastsTheFaultIsDecided(t *testing.T) {
	subject := toy{noDeadline: true}.subject()
	subject.LossSignal = true
	r := run(t, subject, watchable, explore.Config{Only: []string{"hold/0/partition/long"}}).Probes[0]
	if slices.ContainsFunc(r.History, func(e history.Event) bool { return e.Op == history.OpSkip }) {
		t.Errorf("the probe was cut short: %s", r.Outcome.Reason)
	}
}

func TestWarmUpOnALockThatIsStuckDoesNotBlameTheAdapter(t *testing.T) {
	wantVerdict(t, run(t, toy{firstNameStuck: true}.subject(), watchable, explore.Config{Only: []string{"once"}}), verdict.OK)
}

func TestOnlyWithAnUnknownVariantIsAnError(t *testing.T) {
	for _, name := range []string{"release/2/delay-request/junk", "release/2/delay-request/A.tyr"} {
		if _, err := explore.Run(t.Context(), toy{}.subject(), watchable, explore.Config{Only: []string{name}}); err == nil {
			t.Errorf("%s selects a probe", name)
		}
	}
}

func TestClientWithASmallPoolIsNotStuck(t *testing.T) {
	wantVerdict(t, run(t, toy{renews: true, pool: 4}.subject(), watchable, explore.Config{Only: []string{"takeover-burst"}}), verdict.OK)
}

func TestFindingsAppearDuringTheRun(t *testing.T) {
	var done int
	foundAfter := map[string]int{}
	s := run(t, toy{readThenRemove: true, hangsAfterError: true}.subject(), watchable, explore.Config{
		Progress: func(p explore.Progress) { done = p.Done },
		Found:    func(f finding.Finding) { foundAfter[f.ID] = done },
	})
	for id := range foundAfter {
		listed := slices.ContainsFunc(s.Findings, func(f finding.Finding) bool { return f.ID == id })
		if !listed && !hasNote(s, id+", which was shown during the run") {
			t.Errorf("the summary does not account for %s", id)
		}
	}
	for i, f := range s.Findings {
		first, found := foundAfter[f.ID]
		for id, after := range foundAfter {
			if slices.Contains(s.Notes, id+", which was shown during the run, is now part of "+f.ID) {
				first, found = after, true
			}
		}
		if found != f.Fails() || i == 0 && first > done/4 {
			t.Errorf("%s was reported during the run: %t, after %d of %d probes", f.ID, found, first, done)
		}
	}
}

func TestFailFastStopsAtANewViolation(t *testing.T) {
	subject, c := toy{readThenRemove: true}.subject(), explore.Config{Only: []string{"release/", "acquire/"}}
	all := run(t, subject, watchable, c)
	c.FailFast = true
	s := run(t, subject, watchable, c)
	if wantVerdict(t, s, verdict.Violation); len(s.Probes) >= s.Planned || s.Findings[0].ID != all.Findings[0].ID {
		t.Errorf("found %s in %d of %d probes", s.Findings[0].ID, len(s.Probes), s.Planned)
	}
	for _, f := range all.Findings {
		c.Accepted = append(c.Accepted, f.IDs()...)
	}
	wantVerdict(t, run(t, subject, watchable, c), verdict.OK)
}

func TestShrinkingRunsProbesThatWereNotSelected(t *testing.T) {
	s := run(t, toy{renews: true, renewsLatestOnly: true}.subject(), watchable, only("A.try+B.wait+A.acquire-other"))
	if len(s.Findings) == 0 || s.Findings[0].Run.Scenario.Probe.Name() != "A.acquire+A.acquire-other" {
		t.Errorf("violations %q", ids(s, false))
	}
}

func TestCleanupAfterAFailedReleaseGetsASecondFault(t *testing.T) {
	s := run(t, toy{cleansUpInAcquire: true}.subject(), watchable, allOr("release/"))
	wantVerdict(t, s, verdict.Violation)
	if got, want := ids(s, false), "second-fault/late/two-holders"; !slices.Contains(got, want) {
		t.Errorf("found %q, want %s", got, want)
	}
}
