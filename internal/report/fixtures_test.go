package report

import (
	"bytes"
	"context"
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

var update = flag.Bool("update", false, "update the golden files")

// golden compares got with testdata/name, or writes it there.
func golden(t *testing.T, name string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		if err := os.MkdirAll("testdata", 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, got, 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), string(got)); diff != "" {
		t.Errorf("%s (to update: go test ./internal/report -update):\n%s", path, diff)
	}
}

// historyBuilder builds histories manually; times are in milliseconds.
type historyBuilder struct{ h history.Events }

func (s *historyBuilder) event(ms int64, client int, op history.Op, phase history.Phase, grant int64, token uint64) *history.Event {
	s.h = append(s.h, history.Event{At: ms * 1e6, Client: client, Process: client, Lock: "orders", Op: op, Phase: phase,
		Grant: grant, Token: token})
	return &s.h[len(s.h)-1]
}

func (s *historyBuilder) acquire(ms int64, client int) {
	s.event(ms, client, history.OpAcquire, history.Invoke, 0, 0)
}
func (s *historyBuilder) grant(ms int64, client int, grant int64, token uint64) {
	s.event(ms, client, history.OpAcquire, history.OK, grant, token)
}
func (s *historyBuilder) renew(ms int64, client int, grant int64, token uint64) {
	s.event(ms, client, history.OpRenew, history.Invoke, grant, token)
	s.event(ms+8, client, history.OpRenew, history.OK, grant, token)
}
func (s *historyBuilder) release(ms int64, client int, grant int64, token uint64) {
	s.event(ms, client, history.OpRelease, history.Invoke, grant, token)
	s.event(ms+9, client, history.OpRelease, history.OK, grant, token)
}

func testScenario(plan fault.Plan) scenario.Scenario {
	s := scenario.Scenario{Subject: "reference", Clients: 3, Seed: 42, Plan: plan,
		Duration: scenario.Duration(40 * time.Second), Kinds: plan.Effects()}
	return s.WithDefaults()
}

// violating returns a run in which a holder is paused past its lease and still believes
// that it holds the lock.
func violating() *executor.Result {
	var s historyBuilder
	s.acquire(200, 0)
	s.grant(212, 0, 1, 1)
	s.acquire(900, 1)
	s.event(2600, 2, history.OpAcquire, history.Invoke, 0, 0)
	s.event(2611, 2, history.OpAcquire, history.Fail, 0, 0).Holder = new(0)
	e := s.event(3000, 0, history.OpRead, history.OK, 1, 1)
	e.Value, e.Fenced = 0, true
	s.renew(3545, 0, 1, 1)
	e = s.event(3900, 0, history.OpWrite, history.OK, 1, 1)
	e.Value, e.Fenced = 1, true
	s.event(6878, 0, history.OpRenew, history.Invoke, 1, 1)
	pause := &fault.Fault{Effect: fault.Pause}
	s.h = append(s.h, history.Event{At: 6900e6, Op: history.OpFault, Phase: history.Invoke, Fault: pause})
	granted := len(s.h)
	s.grant(17050, 1, 2, 2)
	e = s.event(17300, 1, history.OpRead, history.OK, 2, 2)
	e.Value, e.Fenced = 1, true
	s.h = append(s.h, history.Event{At: 18500e6, Op: history.OpFault, Phase: history.OK, Fault: pause})
	s.event(18512, 0, history.OpRenew, history.Fail, 1, 1)
	lost := len(s.h)
	s.event(18512, 0, history.OpLost, history.Info, 1, 1).Detail = "the record names c1"
	e = s.event(18700, 0, history.OpWrite, history.Fail, 1, 1)
	e.Value, e.Fenced = 2, true
	s.release(20100, 1, 2, 2)
	s.acquire(21000, 2)
	s.grant(21013, 2, 3, 3)
	crash := s.event(23000, 2, history.OpCrash, history.Info, 0, 0)
	crash.Lock = ""
	s.acquire(23500, 0)
	s.grant(33020, 0, 4, 4)
	s.event(35000, 0, history.OpExpire, history.Info, 4, 4)
	s.event(35000, 0, history.OpRelease, history.Invoke, 4, 4)
	s.event(36000, 0, history.OpRelease, history.Info, 4, 4).NotAfter = 41e9
	plan := fault.Plan{
		{Effect: fault.ClockRate, Target: 1, Start: 0, Duration: 40 * time.Second, Amount: 9000},
		{Effect: fault.Pause, Target: 0, Start: 6900 * time.Millisecond, Duration: 11600 * time.Millisecond},
		{Effect: fault.StoreRestart, Target: fault.Store, Start: 9 * time.Second, Duration: 1500 * time.Millisecond},
		{Effect: fault.Crash, Target: 2, Start: 23 * time.Second, Duration: 4 * time.Second},
		{Effect: fault.LoseReply, Target: 0, Start: 34 * time.Second, Chance: 500, Duration: 3 * time.Second},
	}
	overlap := int64(18512e6 - 17050e6)
	r := &executor.Result{Scenario: testScenario(plan), Seeded: true, History: s.h, TraceHash: 0x1f00ba9,
		Params:   history.Params{Kind: history.KindRandom, TTL: 10 * time.Second, MaxClockDriftPPM: 10_000, HealAt: 40 * time.Second, End: 60 * time.Second, Promises: promises(10_000), Clients: 3},
		Counters: executor.Counters{StoreOps: 61, Events: 412, Indefinite: 2, Virtual: time.Minute, Wall: 1500 * time.Microsecond},
	}
	r.Verdict = verdict.Verdict{Verdict: verdict.Violation, Properties: []verdict.Property{
		{Name: verdict.MutualExclusion, Verdict: verdict.Violation, Lock: "orders", At: 17050e6, Size: overlap, Count: 1, Events: []int{1, granted, lost},
			Detail: "c0 held orders 212ms-18.512s (grant 1); c1 acquired it at 17.05s (grant 2): overlap 1.462s"},
		{Name: verdict.LockLinearizability, Verdict: verdict.OK, Detail: "an order of 4 grants fits"},
		{Name: verdict.ProtectedEffectFenced, Verdict: verdict.OK, Detail: "no stale access and no lost update in 4 accesses, 1 rejected"},
		{Name: verdict.ProtectedEffectUnfenced, Verdict: verdict.NotApplicable, Informational: true, Detail: "no access was recorded"},
		{Name: verdict.TokenOrder, Verdict: verdict.OK, Detail: "tokens rose in 4 grants"},
		{Name: verdict.LossNotification, Verdict: verdict.NotApplicable, Detail: "no holder reached an end of validity, and no notice is promised"},
		{Name: verdict.Progress, Verdict: verdict.Unknown, Detail: "nobody wanted a lock after 40s"},
		{Name: verdict.Termination, Verdict: verdict.OK, Detail: "every release, renewal and close returned in time"},
	}}
	for i := range r.Verdict.Properties {
		p := &r.Verdict.Properties[i]
		p.Class = map[string]verdict.Class{verdict.LossNotification: verdict.Notice, verdict.Progress: verdict.Liveness, verdict.Termination: verdict.Liveness}[p.Name]
		p.Basis = verdict.Rule
		if p.Class == "" {
			p.Class = verdict.Safety
		}
		if p.Class == verdict.Safety && p.Name != verdict.MutualExclusion {
			p.Basis = verdict.Promise
		}
		if p.Verdict == verdict.OK || p.Verdict == verdict.Violation {
			p.Checked = 4
		}
	}
	return r
}

// passing returns a live run without violations.
func passing() *executor.Result {
	var s historyBuilder
	at, grant := int64(100), int64(1)
	for range 6 {
		for c := range 3 {
			s.acquire(at, c)
			s.grant(at+11, c, grant, uint64(grant))
			s.renew(at+700, c, grant, uint64(grant))
			s.release(at+1200, c, grant, uint64(grant))
			at, grant = at+1300, grant+1
		}
	}
	plan := fault.Plan{{Effect: fault.Latency, Target: 1, Start: 2 * time.Second, Duration: 6 * time.Second, Amount: int64(40 * time.Millisecond)}}
	r := &executor.Result{Scenario: testScenario(plan), Seeded: true, History: s.h, Server: "nats-server 2.15.2",
		Params:   history.Params{Kind: history.KindRandom, TTL: 10 * time.Second, HealAt: 20 * time.Second, End: 24 * time.Second, Promises: promises(0), Clients: 3},
		Counters: executor.Counters{StoreOps: 90, Events: 900, Virtual: 24 * time.Second, Wall: 24 * time.Second},
	}
	r.Scenario.Backend = "nats"
	r.Verdict.Verdict = verdict.OK
	for _, p := range violating().Verdict.Properties {
		p.SetResult(verdict.Property{Informational: p.Informational, Verdict: verdict.OK, Detail: "held throughout"})
		p.Checked = 1200
		if p.Name == verdict.Progress {
			p.Exempted = map[string]int{"disturbed": 30, "stalled": 2}
		}
		r.Verdict.Properties = append(r.Verdict.Properties, p)
	}
	return r
}

// undecidedRun returns a run on which the linearizability checker gave up.
func undecidedRun(seed uint64) *executor.Result {
	r := passing()
	r.Scenario.Backend, r.Scenario.Seed, r.Verdict.Verdict = scenario.BackendSim, seed, verdict.Unknown
	for i := range r.Verdict.Properties {
		if p := &r.Verdict.Properties[i]; p.Name == verdict.LockLinearizability {
			p.Verdict, p.Detail = verdict.Unknown, "gave up on lock orders after 1000000 steps"
		}
	}
	return r
}

// campaign returns a summary of 300 seeds with the given failures.
func campaign(failed ...*executor.Result) *search.Summary {
	s := &search.Summary{Base: testScenario(nil), Seeds: 300, Requested: 300, Verdict: verdict.OK, Properties: passing().Verdict.Properties,
		Counters:     executor.Counters{StoreOps: 1_234_567, Events: 9_876_543, Indefinite: 4_321, Virtual: 15 * time.Hour, Wall: 2500 * time.Millisecond, CPUTime: 4800 * time.Millisecond},
		HashOfHashes: 0xdeadbeef}
	s.Base.Seed = 1
	if len(failed) > 0 {
		s.Verdict, s.Properties = verdict.Violation, failed[0].Verdict.Properties
		s.Failures, s.Failed = failed, len(failed)
	}
	return s
}

func promises(driftPPM int64) history.Promises {
	p := history.LeasePromises(10*time.Second, driftPPM)
	p.Tokens = true
	return p
}

// measured returns realistic coverage.
func measured() linearizability.Coverage {
	c := linearizability.Coverage{Acquires: 12_345, Grants: 11_000, Failed: 345, Contended: 9_876, Renews: 40_000, Releases: 10_500,
		Expired: 321, Lost: 300, Takeovers: 250, Handoffs: 8_000, Indefinite: 700, Crashes: 60, Accesses: 88_000, Rejected: 12}
	for i := range 200 {
		n := time.Duration(i + 1)
		c.Uncontended = append(c.Uncontended, n*100*time.Microsecond)
		c.ContendedWait = append(c.ContendedWait, n*50*time.Millisecond)
		c.Handoff = append(c.Handoff, n*70*time.Microsecond)
		c.Failover = append(c.Failover, 10*time.Second+n*time.Millisecond)
	}
	return c
}

func sampleSections() map[string][]Section {
	failed := campaign(violating())
	failed.Coverage = measured()
	failed.Latencies = search.LatenciesOf(&failed.Coverage)
	good := campaign()
	good.Coverage = measured()
	good.Latencies = search.LatenciesOf(&good.Coverage)
	vacuous := campaign()
	vacuous.Verdict, vacuous.Vacuous = verdict.Unknown, "no lock was taken over in 300 runs"
	live := passing()
	live.Coverage = measured()
	undecided := campaign()
	undecided.Verdict, undecided.UndecidedCount, undecided.Undecided = verdict.Unknown, 2, []*executor.Result{undecidedRun(58)}
	undecided.Properties = undecided.Undecided[0].Verdict.Properties
	interrupted := campaign()
	interrupted.Verdict, interrupted.Interrupted, interrupted.Requested = verdict.Unknown, true, 100_000
	return map[string][]Section{
		"violation": {{Summary: failed, Folder: written("runs/reference 42", ".")}},
		"single":    {{Result: violating()}},
		"default":   {{Summary: good, Folder: written("runs/reference-sim-1", ".")}, {Result: live, Folder: written("runs/reference-nats-1", ".")}},
		"vacuous":   {{Summary: vacuous}},
		"undecided": {{Summary: undecided}},
		"interrupted": {{Summary: interrupted}, {NotRun: &NotRun{Subject: "reference", Backend: "nats", Err: context.Canceled,
			Interrupted: true}}},
	}
}

func render(t *testing.T, write func(b *bytes.Buffer) error) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := write(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// written describes a run folder with a page, and a record in each of the given folders.
func written(dir string, records ...string) Folder {
	f := Folder{Dir: dir, Files: []string{ReportFile}}
	for _, sub := range records {
		f.Files = append(f.Files, filepath.Join(sub, ScenarioFile), filepath.Join(sub, HistoryFile), filepath.Join(sub, VerdictFile))
	}
	return f
}
