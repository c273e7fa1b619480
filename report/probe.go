package report

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/probe"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/wire"
)

// probeView is the content of a section about probes.
type probeView struct {
	*probe.Summary
	// single reports that the section is one run of one probe.
	single   bool
	verdict  verdict.Status
	reason   string // why the verdict is unknown, or the run incomplete
	findings []findingView
	// replay is the command that repeats a single run, and visualization the URL of porcupine's, for its page.
	replay, visualization string
}

// findingView is a finding with its number in the report and the command that repeats it, if there is one.
type findingView struct {
	probe.Finding
	number int
	// unsent says which requests the fault prevented, if any.
	unsent string
	// calls tell the finding if its probe is a generated script without a fault.
	calls  []callLine
	replay string
	// visualization is the path of porcupine's visualization, if the finding has one.
	visualization string
}

func (f *findingView) name() string { return probeName(f.Probes[0]) }

// probeName returns the name of a probe. It is empty for a bare history.
func probeName(r *harness.Result) string { return r.Scenario.Probe.Name() }

// isProbe reports whether r is the result of running a probe, as opposed to checking its history.
func isProbe(r *harness.Result) bool { return r != nil && r.Outcome != nil && r.Scenario.Probe != nil }

// isBare reports whether all that is known of a probe is its history.
func isBare(r *harness.Result) bool { return r.Scenario.Probe.Script == "" }

// findingFolder returns the run folder of the finding with the given number.
func findingFolder(dir string, number int) string { return filepath.Join(dir, strconv.Itoa(number)) }

func (p Section) probesView() view {
	pv := &probeView{Summary: p.Probes}
	pv.verdict, pv.reason = p.Probes.Verdict()
	if p.Probes.Interrupted {
		pv.reason = cmp.Or(pv.reason, "interrupted")
	}
	for i, f := range p.Probes.Findings {
		fv := findingView{Finding: f, number: i + 1, unsent: unsent(p.Probes.Calls, f.Probes[0], &f.Symptom)}
		fv.calls = callLines(f.Probes[0], &f.Symptom)
		if p.ProbeFolder != "" {
			fv.replay = replayFolderLine(findingFolder(p.ProbeFolder, fv.number), f.Probes[0].Scenario)
		}
		path := filepath.Join(findingFolder(p.ProbeFolder, fv.number), VisualizationFile)
		if isOverlap(f.Symptom) && slices.Contains(p.Visualizations, path) {
			fv.visualization = path
		}
		if p.ProbeReplay != nil {
			fv.replay = p.ProbeReplay(f)
		}
		pv.findings = append(pv.findings, fv)
	}
	return pv.view()
}

// unsent describes requests that the victim sends without a fault, and did not send before the symptom.
// A story cannot show what is missing.
func unsent(calls []probe.Call, r *harness.Result, s *verdict.Symptom) string {
	if r.Scenario.Application != nil || len(r.Requests) == 0 {
		return ""
	}
	switch s.Kind {
	case verdict.Stuck:
		return unsentSuccessor(calls, r, s)
	case verdict.NeverTold:
		return unsentRenewals(r, s)
	case verdict.TwoHolders:
		if r.Scenario.Probe.Fault == "" && s.Client != script.Victim && probeStory(r, s, 1).lines[0].holders&(1<<script.Victim) != 0 {
			return unsentRenewals(r, s)
		}
	}
	return ""
}

// unsentRenewals says when a holder that renews fell silent, if it did.
func unsentRenewals(r *harness.Result, s *verdict.Symptom) string {
	const missed = 3 // renewals in a row, to tell silence from a backoff
	every, last := r.Scenario.Probe.Profile.RenewEvery.D(), time.Duration(0)
	for _, q := range r.Requests {
		if q.Client == script.Victim && !q.Background && q.Sent <= s.At {
			last = max(last, q.Sent)
		}
	}
	if every == 0 || s.At-last < missed*every {
		return ""
	}
	return fmt.Sprintf("the victim stopped renewing: it sent nothing after %ss, though it usually renews every %s",
		formatTime(last), humanize.Duration(every))
}

// unsentSuccessor names the request that follows the faulted one in a run without faults, if the victim
// never sent it.
func unsentSuccessor(calls []probe.Call, r *harness.Result, s *verdict.Symptom) string {
	point := r.Scenario.Probe.Point
	i := slices.IndexFunc(calls, func(c probe.Call) bool { return c.Step == point.Step })
	hit := slices.IndexFunc(r.Requests, func(q wire.Request) bool { return q.Fault != "" })
	if i < 0 || hit < 0 || r.Requests[hit].Opaque || point.Index < 1 || point.Index >= len(calls[i].Ops) {
		return ""
	}
	next := calls[i].Ops[point.Index]
	if slices.ContainsFunc(r.Requests[hit+1:], func(q wire.Request) bool { return q.Client == script.Victim && q.Op == next && q.Sent <= s.At }) {
		return ""
	}
	return "the victim did not send " + next + ", which follows " + r.Requests[hit].Op + " if there is no fault"
}

// probeRunView returns the view of one run of one probe. Each symptom is a finding.
func (p Section) probeRunView() view {
	r := p.Result
	s := &probe.Summary{
		Scenario: r.Scenario, Server: r.Server, Profile: r.Scenario.Probe.Profile, Probes: []*harness.Result{r}, Planned: 1,
		Interrupted: r.Interrupted, Wall: r.Counters.Wall,
	}
	pv := &probeView{Summary: s, single: true, verdict: verdict.OK}
	switch status := r.Outcome.Status; {
	case status == harness.ProbeViolation:
		pv.verdict = verdict.Violation
	case r.Interrupted:
		pv.verdict, pv.reason = verdict.Unknown, "interrupted"
	case status == harness.ProbeUnknown || status == harness.ProbeNotReached:
		pv.verdict, pv.reason = verdict.Unknown, withDetail(string(status), r.Outcome.Reason)
	}
	for i, f := range probe.Findings(r) {
		fv := findingView{Finding: f, number: i + 1, unsent: unsent(nil, r, &f.Symptom), calls: callLines(r, &f.Symptom)}
		if dir, ok := p.Folders[r.Scenario.Seed]; ok {
			fv.replay = replayFolderLine(dir, r.Scenario)
		}
		pv.findings = append(pv.findings, fv)
	}
	return pv.view()
}

func firstSymptom(r *harness.Result) *verdict.Symptom {
	if len(r.Verdict.Symptoms) == 0 {
		return nil
	}
	return &r.Verdict.Symptoms[0]
}

func (p *probeView) view() view {
	v := view{
		probes: p, subject: p.Scenario.Subject, backend: p.Scenario.Backend, server: p.Server, bareHistory: true, verdict: p.verdict,
		headline: headline{lead: p.counts()}, ttl: p.Scenario.TTL.D(), interrupted: p.Interrupted, counters: harness.Counters{Wall: p.Wall},
	}
	if p.reason != "" && !p.single {
		v.headline.found = p.reason
	}
	for i := range p.findings {
		if f := &p.findings[i]; f.Fails() {
			if len(v.failures) == 0 {
				v.headline.found = headline{v.headline.found, f.Title}.String()
			}
			v.failures = append(v.failures, Failure{
				Seed: p.Scenario.Seed, Verdict: verdict.Violation, Property: f.Symptom.Property,
				Message: f.Title + " (" + f.name() + ")", Replay: f.replay,
			})
		}
	}
	v.failed = len(v.failures)
	return v
}

// lock names the lock under test. A program has a better name than its command.
func (p *probeView) lock() string {
	if strings.Contains(p.Scenario.Subject, ":") {
		return cmp.Or(p.Library, p.Scenario.Subject)
	}
	return p.Scenario.Subject
}

func (p *probeView) title() string {
	if p.Scenario.Subject == "" {
		return "recorded history"
	}
	return p.lock() + " on " + worldName(p.Scenario.Backend)
}

// contract returns what the lock declares. A probe that could not be run does not have that.
func (p *probeView) contract() history.Contract {
	if i := slices.IndexFunc(p.Probes, func(r *harness.Result) bool { return len(r.History) > 0 }); i >= 0 {
		return p.Probes[i].Params.Contract
	}
	return history.Contract{}
}

// counts returns the answer in a few words, such as "2 findings in 84 probes".
func (p *probeView) counts() string {
	if p.single && isBare(p.Probes[0]) {
		return humanize.Counted(len(p.findings), "finding")
	}
	if p.single {
		return "probe " + probeName(p.Probes[0])
	}
	labeled := map[string]int{}
	for i := range p.findings {
		labeled[p.findings[i].label()]++
	}
	findings, accepted := labeled["violation"], labeled["accepted"]
	probes := humanize.Counted(len(p.Probes), "probe")
	text := "no violation in " + probes
	switch {
	case findings > 0:
		text = humanize.Counted(findings, "finding") + " in " + probes
	case accepted > 0:
		text = "no new violation in " + probes
	}
	var rest []string
	for _, c := range []struct {
		n         int
		one, many string
	}{
		{accepted, "accepted", "accepted"}, {labeled["warning"], "warning", "warnings"},
		{labeled["limitation"], "limitation", "limitations"},
		{p.Count(harness.ProbeNotReached), "not reached", "not reached"}, {p.Count(harness.ProbeUnknown), "unknown", "unknown"},
		{p.Planned - len(p.Probes), "not run", "not run"},
	} {
		if c.n > 0 {
			rest = append(rest, plural(c.n, c.one, c.many))
		}
	}
	return headline{text, strings.Join(rest, ", ")}.String()
}

// profileFacts describes the lock as it is declared, and as it was measured without faults.
func (p *probeView) profileFacts() []fact {
	m := p.Profile
	if m == (history.Profile{}) {
		return nil
	}
	if p.Scenario.Application != nil {
		return workFacts(m, p.Scenario.Application.TTL)
	}
	declared := fact{"declared", p.contract().String() + "; ttl " + humanize.Duration(p.Scenario.TTL.D())}
	show := func(d scenario.Duration) string { return humanize.Duration(d.D()) }
	lease := show(m.Lease)
	if !m.Deadline { // this may include a delay that the server adds to the lease
		lease = "outlasts a crash by at least " + lease
	}
	switch {
	case m.Permanent:
		lease = "was not seen to expire"
	case m.Tied(p.Scenario.TTL.D()):
		lease = "ends with the holder's process"
	case m.Session:
		lease += ", kept by the client's session"
	case m.Renewed && m.RenewEvery > 0:
		lease += ", renewed every " + show(m.RenewEvery)
	case m.Renewed:
		lease += ", kept without requests"
	default:
		lease += ", not renewed"
	}
	if !m.Permanent {
		lease += "; takeover " + show(m.Takeover)
	}
	if m.Takeover > 2*p.Scenario.TTL && !m.Permanent {
		lease += ", more than twice the ttl, so the time limits count from that"
	}
	waiters := "send no repeated requests"
	if m.PollEvery > 0 {
		waiters = "poll every " + show(m.PollEvery)
	}
	if m.HandOff > 0 {
		waiters += "; hand-off " + show(m.HandOff)
	}
	var gets []string
	for _, c := range []struct {
		has  bool
		name string
	}{{m.Deadline, "a deadline"}, {m.LossSignal, "a loss signal"}, {m.Tokens, "a fencing token"}} {
		if c.has {
			gets = append(gets, c.name)
		}
	}
	return []fact{
		declared, {"lease", lease}, {"waiters", waiters},
		{"holder", "gets " + cmp.Or(strings.Join(gets, ", "), "no deadline, loss signal or fencing token")},
	}
}

// callFacts lists the requests of each step. Unless all is set, it omits steps that repeat an earlier one, or
// are named after a generated script.
func (p *probeView) callFacts(all bool) []fact {
	var facts []fact
	for _, c := range p.Calls {
		ops := countRepeats(c.Ops)
		_, err := script.Parse(c.Step)
		if all || ops != "" && err != nil && !slices.ContainsFunc(facts, func(f fact) bool { return f.Value == ops }) {
			facts = append(facts, fact{c.Step, cmp.Or(ops, "no requests")})
		}
	}
	return facts
}

// countRepeats joins words, and writes repeats as in "GET x3".
func countRepeats(words []string) string {
	var parts []string
	for i := 0; i < len(words); {
		n := 1
		for i+n < len(words) && words[i+n] == words[i] {
			n++
		}
		parts = append(parts, words[i])
		if n > 1 {
			parts[len(parts)-1] += " x" + strconv.Itoa(n)
		}
		i += n
	}
	return strings.Join(parts, ", ")
}

// label returns what a finding counts as: its grade, or "accepted".
func (f *findingView) label() string {
	if f.Grade == probe.Violation && f.Accepted {
		return "accepted"
	}
	return f.Grade.String()
}

// gravest returns the label of the findings that are told in full: violations, or warnings if there is none.
func (p *probeView) gravest() string {
	if p.verdict == verdict.Violation {
		return probe.Violation.String()
	}
	return probe.Warning.String()
}

// evidence says how often a finding showed.
func (f *findingView) evidence() string {
	longer, n := 0, len(f.Probes[0].Scenario.Probe.Calls())
	for _, r := range f.Probes[1:] {
		if p := r.Scenario.Probe; f.calls != nil && p.Fault == "" && len(p.Calls()) > n {
			longer++
		}
	}
	var alike []string
	if longer > 0 {
		alike = append(alike, humanize.Counted(longer, "longer script"))
	}
	if others := len(f.Probes) - 1 - longer; others > 0 {
		alike = append(alike, humanize.Counted(others, "other probe"))
	}
	text := fmt.Sprintf("seen in %d of %s", f.Shown, humanize.Counted(f.Runs, "run")) + probe.Needs(f.Earlier)
	switch {
	case len(f.Probes) == 2:
		text += "; " + alike[0] + " fails in the same way"
	case len(alike) > 0:
		text += "; " + strings.Join(alike, " and ") + " fail in the same way"
	}
	if f.Skipped > 0 {
		text += "; skipped " + humanize.Counted(f.Skipped, "probe") + " with these calls"
	}
	return text
}

// grounds says why a finding is a limitation: what the lock lacks, and what it declares.
func (f *findingView) grounds() string {
	if f.Grade != probe.Limitation {
		return ""
	}
	var parts []string
	if f.Symptom.Lacks != "" {
		parts = append(parts, "lacks "+f.Symptom.Lacks)
	}
	if c := f.Probes[0].Params.Contract; c != (history.Contract{}) {
		parts = append(parts, "declares "+c.String())
	}
	if len(parts) == 0 {
		return ""
	}
	return "This lock " + strings.Join(parts, ", and ") + "."
}

// accompanying names the milder symptoms that the finding includes, if there are any.
func (f *findingView) accompanying() string {
	if len(f.Accompanying) == 0 {
		return ""
	}
	var names []string
	for _, kind := range f.Accompanying {
		names = append(names, string(kind))
	}
	return "these probes also show: " + strings.Join(names, ", ")
}

// continuation describes the calls that follow the fault of a finding, if it needs any.
func (f *findingView) continuation() string {
	if then := f.Probes[0].Scenario.Probe.Then; then != "" {
		return "after the fault: " + sequenceText(then) + " (A is the victim, B the contender)"
	}
	return ""
}

// symptomText returns the description of a symptom.
func symptomText(r *harness.Result, s *verdict.Symptom) string {
	return newAbbreviator(r, probeRequests(r)).text(s.Detail)
}

// statusText returns the status of a probe with its reason or the kind of its first symptom. It is cheap
// enough for every probe of a run.
func statusText(secrets *redact.Redactor, r *harness.Result) string {
	if s := firstSymptom(r); s != nil && r.Outcome.Reason == "" {
		return withDetail(string(r.Outcome.Status), string(s.Kind))
	}
	return withDetail(string(r.Outcome.Status), secrets.String(r.Outcome.Reason))
}

// untested lists what was left out, and up to limit probes with one of the given statuses.
func (p *probeView) untested(limit int, statuses ...harness.ProbeStatus) (lines []string) {
	secrets, n := redact.FromProcess(), 0
	for _, left := range p.NotTested {
		lines = append(lines, secrets.String(left.What+": "+left.Why))
	}
	for _, r := range p.Probes {
		if n < limit && slices.Contains(statuses, r.Outcome.Status) {
			lines, n = append(lines, probeName(r)+": "+statusText(secrets, r)), n+1
		}
	}
	return lines
}
