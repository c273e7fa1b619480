package report

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/live/lastwords"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// probeScript builds the result of a probe; times are in milliseconds.
type probeScript struct {
	historyBuilder
	*executor.Result
}

const probedKey = "lockproof-0123456789abcdef:lock-000001"

func millis(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }

func newProbeScript(step string, index int, f fault.Effect, status executor.ProbeStatus) *probeScript {
	s := scenario.Scenario{Subject: "exec:python3 mylock.py", Backend: "redis", TTL: scenario.Duration(time.Second), Clients: 3, Locks: 2, Processes: true}.WithDefaults()
	s.Kind = history.KindLibrary
	s.Probe = &script.Probe{Script: "A.acquire+A.release", Point: script.Point{Step: step, Index: index}}
	s.Probe.Fault.Effect, s.Probe.Fault.Nth = f, min(index, 1)
	if index > 0 && !s.Probe.Fault.AtRequest() {
		s.Probe.Fault.Moment = fault.Applied
	}
	params := history.Params{TTL: time.Second, End: 10 * time.Second, Clients: 3}
	return &probeScript{Result: &executor.Result{Scenario: s, Params: params, Outcome: &executor.Outcome{Status: status}}}
}

// request adds a request that is answered within a millisecond.
func (p *probeScript) request(ms int64, client int, text, reply string) *wire.Request {
	op, _, _ := strings.Cut(text, " ")
	p.Requests = append(p.Requests, wire.Request{
		Client: client, Op: op, Text: strings.ReplaceAll(text, "KEY", probedKey), Reply: reply,
		Sent: millis(ms) + 1, Delivered: millis(ms) + 2, Answered: millis(ms) + 3,
	})
	return &p.Requests[len(p.Requests)-1]
}

func clientToken(client int) string { return strings.Repeat(fmt.Sprint("a", client), 16) }

// take adds an acquire that polls every 100 ms from one time until it succeeds at another.
func (p *probeScript) take(from, to int64, client int) {
	p.acquire(from, client)
	for ms := from; ms < to; ms += 100 {
		p.request(ms, client, "SETNX KEY "+clientToken(client), "0")
	}
	p.request(to, client, "SETNX KEY "+clientToken(client), "1")
	p.request(to+1, client, "PEXPIRE KEY 1000", "1")
	p.grant(to+2, client, int64(client+1), 0)
}

func (p *probeScript) fire(from, to int64) {
	f := p.Scenario.Probe.Fault
	p.event(from, 0, history.OpFault, history.Invoke, 0, 0).Fault = &f
	p.event(to, 0, history.OpFault, history.OK, 0, 0).Fault = &f
}

func (p *probeScript) end(ms int64, client int, note, detail string) *executor.Result {
	p.Verdict.Symptoms = []verdict.Symptom{{
		Kind: verdict.TwoHolders, Property: "mutual-exclusion", Client: client, At: millis(ms), Note: note, Detail: detail,
		Grade: map[executor.ProbeStatus]verdict.Grade{executor.ProbeLimitation: verdict.GradeLimitation}[p.Outcome.Status],
	}}
	return p.done()
}

func (p *probeScript) done() *executor.Result {
	slices.SortStableFunc(p.h, func(a, b history.Event) int { return int(a.At - b.At) })
	slices.SortStableFunc(p.Requests, func(a, b wire.Request) int { return int(a.Sent - b.Sent) })
	p.Params.Kind = p.Scenario.Kind
	p.History, p.Params.Profile = p.h, &p.Scenario.Probe.Profile
	for i := range p.h {
		p.h[i].Lock = "lock-000001"
		if p.h[i].Op == history.OpAcquire && p.h[i].Phase == history.OK && len(p.Verdict.Symptoms) > 0 {
			p.Verdict.Symptoms[0].Events = append(p.Verdict.Symptoms[0].Events, i)
		}
	}
	return p.Result
}

// lateRelease is a release that reads and then deletes, with the delete delayed past the lease.
func lateRelease() *executor.Result {
	p := newProbeScript("release", 2, fault.DelayRequest, executor.ProbeViolation)
	p.request(0, script.Victim, "PING", "PONG").Background = true
	p.take(1, 1, script.Victim)
	p.event(452, script.Victim, history.OpRelease, history.Invoke, 1, 0)
	p.request(452, script.Victim, "GET KEY", clientToken(script.Victim))
	q := p.request(453, script.Victim, "DEL KEY", "1")
	q.Fault, q.Delivered, q.Answered = fault.DelayRequest, millis(1070), millis(1071)
	p.fire(453, 1070)
	p.take(460, 1060, script.Contender)
	p.event(1072, script.Victim, history.OpRelease, history.OK, 1, 0)
	p.take(1231, 1231, script.Observer)
	p.request(1300, script.Contender, "GET KEY", clientToken(script.Observer))
	return p.end(1233, script.Observer, "two holders", "c1 held the lock when c2 acquired it")
}

// lostExpiry is an acquire that sets a key and then its expiry, with a crash in between.
func lostExpiry() *executor.Result {
	p := newProbeScript(script.StepAcquire, 1, "crash", executor.ProbeViolation)
	p.acquire(1, script.Victim)
	q := p.request(1, script.Victim, "SETNX KEY "+clientToken(script.Victim), "1")
	q.Fault, q.Answered = fault.Crash, 0
	p.event(2, script.Victim, history.OpCrash, history.Info, 0, 0)
	p.fire(2, 50)
	p.acquire(60, script.Observer)
	for ms := int64(60); ms < 4000; ms += 100 {
		p.request(ms, script.Observer, "SETNX KEY "+clientToken(script.Observer), "0")
	}
	r := p.end(4060, script.Observer, "nobody holds it: stuck", "c2 was not granted the lock within 4s, though nobody held it")
	r.Verdict.Symptoms[0].Kind, r.Verdict.Symptoms[0].Property = verdict.Stuck, "progress"
	return r
}

func pausedHolder() *executor.Result {
	p := newProbeScript(script.StepHold, 0, "pause", executor.ProbeLimitation)
	p.take(1, 1, script.Victim)
	p.fire(10, 1100)
	p.take(20, 1020, script.Contender)
	return p.end(1022, script.Contender, "c0 still holds it", "c0's lease had ended without its knowledge")
}

// generated returns the builder of a script without a fault.
func generated(name string, status executor.ProbeStatus) *probeScript {
	p := newProbeScript("", 0, "", status)
	p.Scenario.Probe.Script = name
	return p
}

// stoppedRenewal is a holder that no longer renews once it has released an inner lease.
func stoppedRenewal() *executor.Result {
	p := generated("A.acquire+A.read-in-write+A.leave", executor.ProbeViolation)
	p.Scenario.Probe.Profile.RenewEvery = scenario.Duration(millis(300))
	p.take(1, 1, script.Victim)
	p.Outcome.Steps = []executor.StepSpan{{Step: script.StepEnding, From: millis(10), To: millis(2000)}}
	p.take(1500, 1500, script.Observer)
	return p.end(1502, script.Observer, "two holders", "c0 held the lock when c2 acquired it")
}

// droppedLease is a holder that gives up its lease after one failed renewal.
func droppedLease() *executor.Result {
	p := newProbeScript(script.StepHold, 1, "reset-request", executor.ProbeWarning)
	p.Scenario.Probe.Fault.Op = "PEXPIRE"
	p.take(1, 1, script.Victim)
	q := p.request(300, script.Victim, "PEXPIRE KEY 1000", "")
	q.Fault, q.Delivered, q.Answered = fault.ResetRequest, 0, 0
	p.event(302, script.Victim, history.OpLost, history.Info, 1, 0)
	r := p.end(302, script.Victim, "after a brief fault", "c0 lost its lease")
	r.Verdict.Symptoms[0].Kind, r.Verdict.Symptoms[0].Property, r.Verdict.Symptoms[0].Grade = verdict.LeaseDropped, "progress", verdict.GradeWarning
	return r
}

func probeSummary() *explore.Summary {
	late, stuck, paused, stopped, dropped := lateRelease(), lostExpiry(), pausedHolder(), stoppedRenewal(), droppedLease()
	longer := stoppedRenewal()
	longer.Scenario.Probe.Script += "+B.wait"
	plain := newProbeScript("", 0, "", executor.ProbeOK)
	plain.take(1, 1, script.Victim)
	missed := newProbeScript(script.StepAcquire, 2, "lose-reply", executor.ProbeNotReached)
	missed.Outcome.Reason = "c0 did not send that request"
	found := func(id, title string, r *executor.Result) finding.Finding {
		grade := map[executor.ProbeStatus]verdict.Grade{executor.ProbeWarning: verdict.GradeWarning, executor.ProbeLimitation: verdict.GradeLimitation}[r.Outcome.Status]
		return finding.Finding{ID: id, Title: title, Grade: grade, Run: r, Probes: []*executor.Result{r}, Symptom: r.Verdict.Symptoms[0], Shown: 3, Runs: 3}
	}
	s := &explore.Summary{
		Scenario: late.Scenario, Library: "mylock 1.0", Server: "Redis 7.0", Planned: 8, Wall: 12 * time.Second,
		Coverage: workload.Coverage{Depth: 3, Reach: 3, Requests: 4, Continued: 2, EveryFaultContinued: true},
		Profile: history.Profile{
			Lease: scenario.Duration(time.Second), Takeover: scenario.Duration(millis(1060)), PollEvery: scenario.Duration(millis(100)), HandOff: scenario.Duration(millis(50)),
		},
		Calls:  []workload.Call{{Step: "acquire", Ops: []string{"SETNX", "PEXPIRE"}}, {Step: "hold"}, {Step: "release", Ops: []string{"GET", "DEL"}}},
		Probes: []*executor.Result{plain.done(), stopped, longer, stuck, missed.done(), paused, dropped, late},
		Findings: []finding.Finding{
			found("release/late/two-holders", "A late release removes the next holder's lock", late),
			found("acquire/crash/stuck", "A crash during acquire leaves the lock held for ever", stuck),
			found(stopped.Scenario.Probe.Name()+"/no-fault/two-holders", "Two holders, without any fault", stopped),
			found("lock/any/lease-dropped", "A brief fault costs the holder its lease", dropped),
			found("hold/stale-holder", "A holder outlives its lease", paused),
		},
		NotTested: []workload.NotTested{{What: "clock-ahead", Why: "this container forbids tracing"}},
		Seen:      []string{"stuck in 1 probe, such as hold, which a recorded stall may explain"},
		Notes:     []string{"the number of requests of wait varies"},
	}
	s.Findings[2].Probes, s.Findings[2].Skipped = append(s.Findings[2].Probes, longer), 1200
	s.Scenario.Probe, s.Findings[4].Advice = nil, "Finish well within the lease, or use a lock with fencing tokens."
	return s
}

func terminalText(t *testing.T, o TerminalOptions, sections ...Section) string {
	t.Helper()
	var b bytes.Buffer
	if err := Terminal(&b, o, sections...); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestProbesGolden(t *testing.T) {
	s := Section{Probes: probeSummary(), Folder: written("runs/mylock", "1", "2", "3", "4", "5")}
	golden(t, "probes.txt", []byte(terminalText(t, TerminalOptions{}, s)))
	golden(t, "probes-verbose.txt", []byte(terminalText(t, TerminalOptions{Verbose: true}, s)))
	var j, x bytes.Buffer
	if err := errors.Join(JSON(&j, nil, s), JUnit(&x, nil, s)); err != nil {
		t.Fatal(err)
	}
	golden(t, "probes.json", j.Bytes())
	golden(t, "probes.xml", x.Bytes())
}

func TestProbesExitCode(t *testing.T) {
	one := func(status executor.ProbeStatus) Section {
		r := pausedHolder()
		r.Outcome.Status = status
		return Section{Result: r}
	}
	accepted, interrupted, mismatch := probeSummary(), probeSummary(), one(executor.ProbeOK)
	accepted.Findings[0].Accepted, accepted.Findings[1].Accepted, accepted.Findings[2].Accepted = true, true, true
	accepted.Probes = slices.DeleteFunc(accepted.Probes, func(r *executor.Result) bool { return r.Outcome.Status == executor.ProbeNotReached })
	accepted.Planned = len(accepted.Probes)
	interrupted.Findings, interrupted.Interrupted, interrupted.Planned = nil, true, 80
	partial := probeSummary()
	partial.Interrupted = true
	mismatch.Mismatch = "another hash"
	for _, c := range []struct {
		section Section
		code    int
		text    string
	}{
		{Section{Probes: probeSummary()}, ExitViolation, "3 findings in 8 probes; 1 warning, 1 limitation, 1 not reached"},
		{Section{Probes: accepted}, ExitOK, "no new violation in 7 probes; 3 accepted, 1 warning, 1 limitation"},
		{Section{Probes: accepted}, ExitOK, "4. A brief fault costs the holder its lease (warning)"},
		{Section{Result: droppedLease()}, ExitOK, "(warning)"},
		{Section{Probes: interrupted}, ExitUnknown, "72 not run"},
		{Section{Probes: partial}, ExitViolation, "interrupted"},
		{one(executor.ProbeViolation), ExitViolation, "probe hold/0/pause"},
		{one(executor.ProbeLimitation), ExitOK, "(limitation)"},
		{one(executor.ProbeNotReached), ExitUnknown, "not reached"},
		{one(executor.ProbeUnknown), ExitUnknown, "UNKNOWN"},
		{mismatch, ExitUnknown, "not the run that was recorded: another hash"},
	} {
		if code, text := ExitCode(nil, c.section), terminalText(t, TerminalOptions{}, c.section); code != c.code || !strings.Contains(text, c.text) {
			t.Errorf("exit code %d, want %d with %q:\n%s", code, c.code, c.text, text)
		}
	}
}

func TestEveryFormatSaysWhatTheBudgetLeftUntried(t *testing.T) {
	const untried = "the budget of 5s ended: 72 of 80 probes were not tried"
	for _, want := range []int{ExitViolation, ExitUnknown} {
		s := probeSummary()
		s.Planned = 80
		s.OutOfBudget = untried
		if want == ExitUnknown {
			s.Findings = nil
		}
		section := Section{Probes: s}
		if code := ExitCode(nil, section); code != want {
			t.Errorf("exit code %d, want %d", code, want)
		}
		var page, j, x bytes.Buffer
		if err := errors.Join(HTML(&page, section), JSON(&j, nil, section), JUnit(&x, nil, section)); err != nil {
			t.Fatal(err)
		}
		terminal := strings.Join(strings.Fields(terminalText(t, TerminalOptions{}, section)), " ")
		for format, text := range map[string]string{"terminal": terminal, "page": page.String(), "JSON": j.String(), "JUnit": x.String()} {
			if !strings.Contains(text, untried) {
				t.Errorf("with exit code %d, the %s does not say what was not tried", want, format)
			}
		}
		if !strings.Contains(j.String(), `"out_of_budget": true`) {
			t.Errorf("with exit code %d, the JSON lacks out_of_budget", want)
		}
	}
}

func TestLimitationNamesItsGrounds(t *testing.T) {
	s := probeSummary()
	for _, r := range s.Probes {
		r.Params.Contract.Lease = history.Fixed
	}
	f := &s.Findings[4]
	f.Symptom.Lacks, f.Probes[0].Verdict.Symptoms[0].Lacks = "a deadline", "a deadline"
	const want = "This lock lacks a deadline, and declares a fixed lease."
	for _, section := range []Section{{Probes: s}, {Result: f.Probes[0]}} {
		var page strings.Builder
		if err := HTML(&page, section); err != nil {
			t.Fatal(err)
		}
		if text := terminalText(t, TerminalOptions{}, section); !strings.Contains(text, want) || !strings.Contains(page.String(), want) {
			t.Errorf("the page or this text lacks %q:\n%s", want, text)
		}
	}
	if text := terminalText(t, TerminalOptions{}, Section{Probes: s}); !strings.Contains(text, "declared  a fixed lease; ttl 1s") {
		t.Errorf("the contract is missing:\n%s", text)
	}
}

func TestLimitationOfARandomRunIsShown(t *testing.T) {
	for _, p := range []verdict.Property{
		{Verdict: verdict.Violation, Informational: true},
		{Verdict: verdict.OK, Lacks: "a deadline"},
	} {
		p.Name, p.Class, p.Detail = verdict.MutualExclusion, verdict.Safety, "two holders"
		r := &executor.Result{Verdict: verdict.Verdict{Verdict: verdict.OK, Properties: []verdict.Property{p}}}
		if text := terminalText(t, TerminalOptions{}, Section{Result: r}); !strings.Contains(text, "limitation  mutual-exclusion: two holders") {
			t.Errorf("got:\n%s", text)
		}
	}
}

func TestStoryWithoutReadableRequests(t *testing.T) {
	none, opaque := lateRelease(), lateRelease()
	none.Requests = nil
	for _, r := range []*executor.Result{none, opaque} {
		r.Verdict.Symptoms[0].Lock = r.History[0].Lock
	}
	for i := range opaque.Requests {
		q := &opaque.Requests[i]
		q.Text, q.Reply, q.Opaque = fmt.Sprintf("write %d bytes", len(q.Text)), "4 bytes", true
	}
	golden(t, "probe-opaque.txt", []byte(terminalText(t, TerminalOptions{}, Section{Result: opaque}, Section{Result: none})))
}

func TestStoryKeepsFaultAndSymptomWithinLimit(t *testing.T) {
	r := lateRelease()
	for i := range 40 {
		at := millis(int64(500 + i))
		r.Requests = append(r.Requests, wire.Request{Client: i % 3, Text: "OP" + strings.Repeat("x y", 5*i), Reply: "ok", Sent: at, Delivered: at, Answered: at})
	}
	for _, want := range []string{"GET lock -> c0#1", "held up", "arrives", "=> two holders", "lines omitted"} {
		if text := terminalText(t, TerminalOptions{}, Section{Result: r}); !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
	for row := range strings.Lines(terminalText(t, TerminalOptions{Verbose: true}, Section{Result: r})) {
		if humanize.Columns(strings.TrimSuffix(row, "\n")) > defaultWidth {
			t.Errorf("too wide: %s", row)
		}
	}
}

func TestProbeFolder(t *testing.T) {
	const secret, hostile = "hunter2-hunter2", "<script>\x1b[2J"
	t.Setenv("PGPASSWORD", secret)
	s := probeSummary()
	late := s.Findings[0].Probes[0]
	late.Requests[3].Reply = hostile + secret
	late.Verdict.Symptoms[0].Detail += secret
	s.Findings[0].Symptom, s.Notes = late.Verdict.Symptoms[0], []string{secret}
	dir := filepath.Join(t.TempDir(), "run")
	if f, err := WriteFolder(dir, Section{Probes: s}); err != nil || f.Missing != nil {
		t.Fatal(err, f.Missing)
	}
	if r, err := ReadFolder(filepath.Join(dir, "1")); err != nil || r.Scenario.Probe.Name() != "release/2/delay-request" || len(r.History) != len(late.History) {
		t.Errorf("the folder of finding 1: %v", err)
	}
	texts := map[string]string{"terminal": terminalText(t, TerminalOptions{}, Section{Probes: s})}
	for _, name := range []string{SummaryFile, JUnitFile, ReportFile, "1/" + ReportFile, "1/" + RequestsFile, "1/" + VerdictFile} {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		texts[name] = string(b)
	}
	for name, text := range texts {
		if strings.Contains(text, secret) || strings.Contains(text, "\x1b") || strings.HasSuffix(name, ".html") && strings.Count(text, "<script") != 1 {
			t.Errorf("%s has a credential or unescaped text", name)
		}
	}
	if _, err := WriteFolder(dir, Section{Probes: s}); !errors.Is(err, ErrOtherRun) {
		t.Errorf("a second live run into the folder: got %v, want ErrOtherRun", err)
	}
}

func TestFolderRecordsUndecidedProbe(t *testing.T) {
	s, seenOnce := probeSummary(), lateRelease()
	seenOnce.Outcome.Status, seenOnce.Outcome.Reason = executor.ProbeUnknown, "in 1 of 3 runs, two clients held the lock"
	neverStarted := &executor.Result{Scenario: s.Probes[0].Scenario, Outcome: &executor.Outcome{Status: executor.ProbeUnknown}}
	s.Probes, s.Findings = []*executor.Result{s.Probes[0], neverStarted, seenOnce}, nil
	t.Chdir(t.TempDir())
	f, err := WriteFolder("run", Section{Probes: s})
	if err != nil || f.Missing != nil {
		t.Fatal(err, f.Missing)
	}
	dir := filepath.Join("run", "undecided")
	if r, err := ReadFolder(dir); err != nil || len(r.History) != len(seenOnce.History) {
		t.Errorf("%s lacks the history: %v", dir, err)
	}
	if text := terminalText(t, TerminalOptions{}, Section{Probes: s, Folder: f}); !strings.Contains(text, dir) {
		t.Errorf("the report does not name %s:\n%s", dir, text)
	}
}

func TestFolderRecordsTheRunThatIsInDoubt(t *testing.T) {
	s := probeSummary()
	s.Doubtful = s.Findings[0].Run
	s.Doubt = "a probe is undecided"
	s.Probes = s.Probes[:1]
	s.Findings = nil
	dir := filepath.Join(t.TempDir(), "run")
	if _, err := WriteFolder(dir, Section{Probes: s}); err != nil {
		t.Fatal(err)
	}
	if r, err := ReadFolder(filepath.Join(dir, "undecided")); err != nil || len(r.History) != len(s.Doubtful.History) {
		t.Errorf("the folder lacks the history: %v", err)
	}
}

func probePageText(t *testing.T, s *explore.Summary) string {
	t.Helper()
	var b strings.Builder
	if err := HTML(&b, Section{Probes: s}); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestPageCountsProbesInTreeAndGrid(t *testing.T) {
	s := probeSummary()
	continued, second := newProbeScript("release", 2, fault.DelayRequest, executor.ProbeOK), newProbeScript("release", 2, fault.DelayRequest, executor.ProbeOK)
	continued.Scenario.Probe.Then, second.Scenario.Probe.Second.Fault.Effect = "A.try", "crash"
	s.Probes = append(s.Probes, continued.done(), second.done(), generated("B.try+A.wait", executor.ProbeOK).done())
	page := probePageText(t, s)
	for _, want := range []string{
		`<summary>A.acquire <a class="status violation" href="#f3">✕ 2/3</a>`, `<summary>B.try <a class="status ok">✓</a>`,
		`<td><a class="status violation" href="#f1">✕ 1/3</a>`,
		`<td><a class="status unknown" href="#f4">!</a>`,
		`<div id="f4">`, `<a href="4/report.html">`, "all scripts of up to 3 calls",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %s", want)
		}
	}
}

func TestPageOfManyProbesIsSmall(t *testing.T) {
	const probes, findings, maxSize = 10_000, 100, 700_000
	s := probeSummary()
	all := script.Abilities{Shared: true, Downgrades: true, Reentrant: true, Manual: true, Closes: true, Threads: true}
	for n := 1; len(s.Probes) < probes*3/4; n++ {
		for calls := range script.Sequences(all, n) {
			if len(s.Probes) == probes*3/4 {
				break
			}
			s.Probes = append(s.Probes, generated(calls.String(), executor.ProbeOK).Result)
		}
	}
	failed := lateRelease()
	for i := 0; len(s.Probes) < probes; i++ {
		r, p := *failed, *failed.Scenario.Probe
		p.Point.Index, p.Fault.Effect, r.Scenario.Probe = 1+i%41, fault.Effects()[i%28], &p
		s.Probes = append(s.Probes, &r)
		if len(s.Findings) < findings {
			s.Findings = append(s.Findings, finding.Finding{Title: "A late release", Run: &r, Probes: []*executor.Result{&r}, Symptom: r.Verdict.Symptoms[0]})
		}
	}
	page := probePageText(t, s)
	if diagrams := strings.Count(page, `<div class="seq">`); len(page) > maxSize || diagrams != maxDiagrams {
		t.Errorf("%d bytes and %d diagrams, want at most %d and %d", len(page), diagrams, maxSize, maxDiagrams)
	}
	if n := strings.Count(page, `<details class="finding"`); n != findings {
		t.Errorf("%d findings, want %d", n, findings)
	}
}

func TestSummaryHasTheStoryOfEachFinding(t *testing.T) {
	const findings = 8
	s := probeSummary()
	s.Findings, s.Interrupted = slices.Repeat(s.Findings[:1], findings), true
	s.Findings[0].Unconfirmed = true
	text := terminalText(t, TerminalOptions{}, Section{Probes: s})
	if n := strings.Count(text, "=> two holders"); n != findings {
		t.Errorf("%d of %d findings have a story:\n%s", n, findings, text)
	}
	if !strings.Contains(text, s.Findings[0].Title+" (unconfirmed)") || strings.Contains(text, "no violation") {
		t.Errorf("the summary hides the finding:\n%s", text)
	}
}

func TestTerminalShowsOneIDForAFinding(t *testing.T) {
	s := probeSummary()
	f := &s.Findings[0]
	f.Also = []string{"acquire/late/two-holders", "hold/late/two-holders"}
	if text := terminalText(t, TerminalOptions{}, Section{Probes: s}); !strings.Contains(text, "id "+f.ID+"\n") {
		t.Errorf("want only the ID %s:\n%s", f.ID, text)
	}
}

func TestWarningHasAStoryBesideAViolation(t *testing.T) {
	s := probeSummary()
	i := slices.IndexFunc(s.Findings, func(f finding.Finding) bool { return f.Grade == verdict.GradeWarning })
	if text := terminalText(t, TerminalOptions{}, Section{Probes: s}); !strings.Contains(text, "=> "+s.Findings[i].Symptom.Note) {
		t.Error(text)
	}
}

func TestErrorThatAccompaniesAFindingIsQuoted(t *testing.T) {
	s := probeSummary()
	f := &s.Findings[0]
	f.Accompanying = []verdict.SymptomKind{verdict.ReplicaFails}
	f.Run.Verdict.Symptoms = append(f.Run.Verdict.Symptoms, verdict.Symptom{Kind: verdict.ReplicaFails, Detail: "c1 failed: deadlock"})
	if text := terminalText(t, TerminalOptions{}, Section{Probes: s}); !strings.Contains(text, "c1 failed: deadlock") {
		t.Error(text)
	}
}

// The probes assume a time for a takeover that never came.
func TestAssumedTakeoverIsNotShownAsMeasured(t *testing.T) {
	s := probeSummary()
	s.Profile.Outlasted = scenario.Duration(13 * time.Second)
	text := terminalText(t, TerminalOptions{}, Section{Probes: s})
	if strings.Contains(text, "takeover 1.06s") || !strings.Contains(text, "nobody took over within 13s of a crash") {
		t.Error(text)
	}
}

func TestRunWithoutProbesKnowsTheDeclaredLease(t *testing.T) {
	s := probeSummary()
	s.Probes = nil
	s.Findings = nil
	s.Interrupted = true
	s.Contract.Lease = history.Fixed
	if text := terminalText(t, TerminalOptions{}, Section{Probes: s}); !strings.Contains(text, "a fixed lease") {
		t.Error(text)
	}
}

func TestTraceOfADeadProgramIsQuotedByItsMessage(t *testing.T) {
	trace := "SqlException: deadlock" + strings.Repeat("\n\tat a.B.readError(B.java:1)", 50)
	err := errors.New("it exited" + lastwords.Quote("program", trace, "SqlException: deadlock"))
	text := terminalText(t, TerminalOptions{}, Section{NotRun: &NotRun{Err: err}})
	if !strings.Contains(text, "deadlock") || strings.Contains(text, "readError") {
		t.Error(text)
	}
}
