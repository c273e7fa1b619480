package report

import (
	"cmp"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/report/story"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// probeData has what probes measured.
type probeData struct {
	Library  string            `json:"library,omitempty"`
	Bounds   workload.Coverage `json:"bounds,omitzero"`
	Contract history.Contract  `json:"contract"`
	Profile  history.Profile   `json:"profile"`
	Calls    []workload.Call   `json:"calls,omitempty"`
	Planned  int               `json:"planned"`
	Probes   []probeStatus     `json:"probes"`
	// OutOfBudget reports that the budget ended before the probes did.
	OutOfBudget bool `json:"out_of_budget,omitempty"`
}

type probeStatus struct {
	Name     string               `json:"name"`
	Status   executor.ProbeStatus `json:"status"`
	Reason   string               `json:"reason,omitempty"`
	Symptoms []verdict.Symptom    `json:"symptoms,omitempty"`
}

// probeView returns the view of one run of one probe. Each symptom is a finding.
func probeView(r *executor.Result) *view {
	v := probesView(&explore.Summary{
		Scenario: r.Scenario, Server: r.Server, Profile: r.Scenario.Probe.Profile, Probes: []*executor.Result{r}, Planned: 1,
		Findings: explore.Findings(r), Interrupted: r.Interrupted, Wall: r.Counters.Wall,
	})
	v.Verdict, v.Warnings, v.Tables, v.Probes = verdict.OK, nil, nil, nil
	v.Outcome = clauses(cmp.Or(runName(r), humanize.Counted(len(v.Findings), "finding")), when(v.FastForward, timeSkipped))
	switch status := r.Outcome.Status; {
	case status == executor.ProbeViolation:
		v.Verdict = verdict.Violation
	case r.Interrupted:
		v.Verdict, v.Warnings = verdict.Unknown, []string{"interrupted"}
	case status == executor.ProbeUnknown && r.Verdict.Verdict == verdict.OK: // only a warning is in doubt
		v.Warnings = []string{"undecided: " + r.Outcome.Reason}
	case status == executor.ProbeUnknown:
		v.Verdict, v.Warnings = verdict.Unknown, []string{clauses(string(status), r.Outcome.Reason)}
	case status == executor.ProbeNotReached:
		v.Verdict, v.Warnings = verdict.Unknown, []string{clauses(string(status), r.Outcome.Reason, r.VictimTraffic())}
	}
	for _, s := range r.Verdict.Symptoms {
		if s.Undecided && s.Detail != r.Outcome.Reason {
			v.Warnings = append(v.Warnings, "undecided: "+s.Detail)
		}
	}
	if r.Scenario.Probe.Race != "" {
		v.describeRace(r)
	}
	return v
}

// timeSkipped is part of the outcome of a run with --fast-forward.
const timeSkipped = "idle time was skipped"

// probesView returns the view of the probes of a lock.
func probesView(s *explore.Summary) *view {
	status, reason := s.Verdict()
	v := &view{Title: titleOf(s.Scenario.Subject, s.Scenario.Backend), Probes: s.Probes,
		Subject: s.Scenario.Subject, Backend: s.Scenario.Backend, Server: s.Server, Verdict: status, Interrupted: s.Interrupted,
		Other: s.Scenario.OtherSubject, Notes: s.Notes, TTL: s.Scenario.TTL.D(), TraceHash: probesHash(s), WallSeconds: rounded(s.Wall.Seconds())}
	if v.Other != "" {
		v.Title = titleOf(v.Subject+" (c0) with "+v.Other+" (c1)", v.Backend)
	} else if strings.Contains(v.Subject, ":") && s.Library != "" { // a program has a better name than its command
		v.Title = titleOf(s.Library, v.Backend)
	}
	if s.Scenario.Application != nil { // it chooses its own lease
		v.TTL = s.Profile.Lease.D()
	}
	for _, f := range s.Findings {
		v.Findings = append(v.Findings, entry{Finding: f, unsent: unsent(s.Calls, f)})
	}
	if s.Interrupted {
		reason = cmp.Or(reason, "interrupted")
	}
	v.FastForward = slices.ContainsFunc(s.Probes, func(r *executor.Result) bool { return r.Params.FastForward })
	v.Outcome = clauses(probesOutcome(s, v.Findings), reason, when(s.OutOfBudget != reason, s.OutOfBudget), when(v.FastForward, timeSkipped))
	for _, seen := range s.Seen {
		v.Warnings = append(v.Warnings, "seen: "+seen)
	}
	for _, n := range s.NotTested {
		v.NotTested = append(v.NotTested, n.What+": "+n.Why)
	}
	v.probing = &probeData{Library: s.Library, Bounds: s.Coverage, Contract: s.Contract, Profile: s.Profile, Calls: s.Calls, Planned: s.Planned}
	v.probing.OutOfBudget = s.OutOfBudget != ""
	covered, undecided := table{Title: "covered"}, v.addProbes(s.Probes)
	if text := s.Coverage.String(); text != "" {
		covered.add(text)
	}
	v.Tables = slices.Concat([]table{covered, measuredTable(s, v.probing.Contract)}, requestTables(s.Calls), undecided)
	return v
}

// addProbes adds the status of each probe, and returns tables of those that decided nothing. Only findings fail
// as test cases, so that a bug counts once.
func (v *view) addProbes(probes []*executor.Result) []table {
	first, undecided := table{Title: "first probe without a result", brief: true}, table{Title: "probes without a result", detail: true}
	for _, r := range probes {
		p := probeStatus{r.Scenario.Probe.Name(), r.Outcome.Status, r.Outcome.Reason, cleanSymptoms(r.Verdict.Symptoms...)}
		c := check{group: "probes", name: p.Name, status: verdict.OK, wall: r.Counters.Wall}
		if p.Status != executor.ProbeOK {
			p.Reason = clean(p.Reason)
			c.status, c.message = verdict.NotApplicable, string(p.Status)+when(p.Reason != "", ": "+p.Reason)
		}
		if c.message == string(p.Status) && len(r.Verdict.Symptoms) > 0 {
			c.message += ": see the findings"
		}
		if p.Status == executor.ProbeUnknown || p.Status == executor.ProbeNotReached {
			undecided.add("-", p.Name+": "+c.message)
		}
		if p.Status == executor.ProbeUnknown && len(first.Rows) == 0 {
			first.add("-", p.Name+": "+c.message)
		}
		v.probing.Contract = cmp.Or(r.Params.Declared(), v.probing.Contract)
		v.probing.Probes, v.Checks = append(v.probing.Probes, p), append(v.Checks, c)
	}
	return []table{first, undecided}
}

// probesOutcome returns the answer in a few words, such as "2 findings in 84 probes; 1 warning".
func probesOutcome(s *explore.Summary, findings []entry) string {
	n := map[string]int{"not reached": s.Count(executor.ProbeNotReached), "unknown": s.Count(executor.ProbeUnknown)}
	if s.OutOfBudget == "" { // which has this number too
		n["not run"] = s.Planned - len(s.Probes)
	}
	n["without a takeover"] = s.Count(executor.ProbeNoTakeover)
	for i := range findings {
		n[findings[i].Label()]++
	}
	found := "no violation"
	switch {
	case n["violation"] > 0:
		found = humanize.Counted(n["violation"], "finding")
	case n["unconfirmed"] > 0:
		found = "no confirmed violation"
	case n["accepted"] > 0:
		found = "no new violation"
	}
	var rest []string
	for _, label := range []string{"unconfirmed", "accepted", "warning", "limitation", "without a takeover", "not reached", "unknown", "not run"} {
		switch {
		case n[label] == 0:
		case label == "warning" || label == "limitation":
			rest = append(rest, humanize.Counted(n[label], label))
		default:
			rest = append(rest, humanize.Count(n[label])+" "+label)
		}
	}
	return clauses(found+" in "+humanize.Counted(len(s.Probes), "probe"), strings.Join(rest, ", "))
}

// unsent names the request that follows the faulted one in a run without faults, if the lock got stuck without it.
func unsent(calls []workload.Call, f finding.Finding) string {
	point, requests := f.Run.Scenario.Probe.Point, f.Run.Requests
	call := slices.IndexFunc(calls, func(c workload.Call) bool { return c.Step == point.Step && point.Index < len(c.Ops) })
	hit := slices.IndexFunc(requests, func(q wire.Request) bool { return q.Fault != "" && !q.Opaque })
	if f.Symptom.Kind != verdict.Stuck || call < 0 || hit < 0 {
		return ""
	}
	next, client := calls[call].Ops[point.Index], requests[hit].Client
	if slices.ContainsFunc(requests[hit+1:], func(q wire.Request) bool { return q.Client == client && q.Op == next && q.Sent <= f.Symptom.At }) {
		return ""
	}
	return story.Name(client) + " did not send " + next + ", which follows " + requests[hit].Op + " if there is no fault"
}

// probesHash returns a hash of the scenario and of all simulated probes with their results, or "" if they
// cannot be repeated exactly.
func probesHash(s *explore.Summary) string {
	if s.Interrupted || s.OutOfBudget != "" || !scenario.Simulated(s.Scenario.Backend) {
		return ""
	}
	h := fnv.New64a()
	settings := s.Scenario
	settings.Kind = "" // it follows from the subject
	values := []any{settings}
	for _, r := range s.Probes {
		values = append(values, r.Scenario.Probe.Name(), r.TraceHash)
	}
	if err := json.NewEncoder(h).Encode(values); err != nil {
		return ""
	}
	return hexHash(h.Sum64())
}

// requestTables lists the requests of the first few calls that differ, and in detail those of all.
func requestTables(calls []workload.Call) []table {
	const title, few = "requests without faults", 4
	brief, all, seen := table{Title: title, brief: true}, table{Title: title, detail: true}, map[string]bool{"": true}
	for _, c := range calls {
		ops := strings.Join(c.Ops, ", ")
		all.add("-", c.Step+": "+cmp.Or(ops, "none"))
		if generated := strings.Contains(c.Step, "."); !generated && !seen[ops] && len(brief.Rows) < few {
			brief.add(c.Step, ops)
		}
		seen[ops] = true
	}
	return []table{brief, all}
}

func show(d history.Duration) string { return humanize.Duration(d.D()) }

// when returns text if a condition holds, and otherwise "".
func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

// measuredTable describes the lock as it is declared, and as it was measured.
func measuredTable(s *explore.Summary, declared history.Contract) table {
	m, ttl, t := s.Profile, s.Scenario.TTL, table{Title: "measured without faults"}
	if m == (history.Profile{}) {
		return t
	}
	takeover := when(!m.Permanent && m.Takeover > 0, "takeover "+show(m.Takeover))
	if s.Scenario.Kind == history.KindTasks {
		t.Title = "measured"
		length := when(m.Work.Tasks.Ends, "each takes up to "+show(m.Work.Tasks.Length))
		pace := cmp.Or(when(m.Work.Tasks.Finite(), "a job of "+humanize.Counted(m.Work.Tasks.Total, "task")), "at most "+show(m.Work.Every)+" apart")
		t.add("tasks", clauses(cmp.Or(string(declared.Delivery), string(history.AtLeastOnce)+" by default"),
			when(declared.Exclusive, "exclusive"), pace, length))
		if m.Takeover > 0 {
			t.add("crash", "the interrupted task "+cmp.Or(when(m.Permanent, "did not begin again"), "began again after "+show(m.Takeover)))
		}
		return t
	}
	if a := s.Scenario.Application; a != nil {
		lease := cmp.Or(when(m.Deadline, show(m.Lease)+", as its requests state"), when(a.TTL > 0, show(a.TTL)+", as --ttl declares"))
		pattern := strings.TrimSpace(m.Work.LockRequests)
		if a.Lease != "" {
			t.add("declared", declared.String())
		}
		t.add("work", fmt.Sprintf("starts in %s, at most %s between units", show(m.Work.Startup), show(m.Work.Every)))
		t.add("lease", clauses(cmp.Or(lease, "not stated in any request"), takeover, when(m.Permanent, "nobody took over after a crash")))
		t.add("lock", cmp.Or(when(pattern != "", "the requests that match "+pattern), "all requests but work"))
		return t
	}
	switch {
	case m.Permanent:
	case m.Outlasted > 0:
		takeover = "nobody took over within " + show(m.Outlasted) + " of a crash"
	case m.Takeover > 2*ttl:
		takeover += ", more than twice the ttl, so the time limits count from that"
	}
	polls := cmp.Or(when(m.PollEvery > 0, "poll every "+show(m.PollEvery)), "send no repeated requests")
	gets := clauses(when(m.Deadline, "a deadline"), when(m.LossSignal, "a loss signal"), when(m.Tokens, "a fencing token"))
	t.add("declared", declared.String()+"; ttl "+show(ttl))
	t.add("lease", clauses(describeLease(m, ttl), takeover))
	t.add("waiters", clauses(polls, when(m.HandOff > 0, "hand-off "+show(m.HandOff))))
	t.add("holder", "gets "+cmp.Or(gets, "no deadline, loss signal or fencing token"))
	return t
}

func describeLease(m history.Profile, ttl history.Duration) string {
	length := when(!m.Deadline, "at least ") + show(m.Lease) // which may include a delay that the server adds
	switch {
	case m.Permanent && m.Outlasted > 0:
		return "did not expire within " + show(m.Outlasted) + " of its holder's crash; a later expiry was not tested"
	case m.Permanent:
		return "not measured"
	case limits.Tied(m, ttl.D()):
		return "none; the lock ends with the holder's process"
	case m.Session:
		return length + ", kept by the client's session"
	case m.Renewed && m.RenewEvery > 0:
		return length + ", renewed every " + show(m.RenewEvery)
	case m.Renewed:
		return length + ", kept without requests"
	}
	return length + ", not renewed"
}
