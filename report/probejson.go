package report

import (
	"cmp"
	"encoding/json"
	"hash/fnv"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/probe"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// probeSchema identifies the format that JSON writes for probes. The package comment describes it.
const probeSchema = "lockproof.probe/v1"

type jsonProbeDocument struct {
	Schema      string         `json:"schema"`
	ExitCode    int            `json:"exit_code"`
	Errors      []string       `json:"errors,omitempty"`
	Subject     string         `json:"subject"`
	Backend     string         `json:"backend"`
	Server      string         `json:"server,omitempty"`
	Verdict     verdict.Status `json:"verdict"`
	Message     string         `json:"message"`
	Interrupted bool           `json:"interrupted,omitempty"`
	TTL         time.Duration  `json:"ttl_ns"`
	TraceHash   string         `json:"trace_hash,omitempty"`
	WallSeconds float64        `json:"wall_seconds"`
	jsonProbing
}

type jsonProbing struct {
	Library   string            `json:"library,omitempty"`
	Findings  []jsonFinding     `json:"findings"`
	Seen      []string          `json:"seen,omitempty"`
	Coverage  probe.Coverage    `json:"coverage,omitzero"`
	Contract  history.Contract  `json:"contract"`
	Profile   history.Profile   `json:"profile"`
	Calls     []probe.Call      `json:"calls,omitempty"`
	NotTested []probe.NotTested `json:"not_tested,omitempty"`
	Notes     []string          `json:"notes,omitempty"`
	Planned   int               `json:"planned"`
	Probes    []jsonProbe       `json:"probes"`
}

type jsonFinding struct {
	ID         string          `json:"id,omitempty"`
	Kind       string          `json:"kind,omitempty"`
	Also       []string        `json:"also,omitempty"`
	Title      string          `json:"title"`
	Limitation bool            `json:"limitation"`
	Warning    bool            `json:"warning"`
	Accepted   bool            `json:"accepted"`
	Advice     string          `json:"advice,omitempty"`
	Probe      string          `json:"probe"`
	Shown      int             `json:"shown"`
	Runs       int             `json:"runs"`
	Skipped    int             `json:"skipped,omitempty"`
	Earlier    []string        `json:"earlier,omitempty"`
	Symptom    verdict.Symptom `json:"symptom"`
	Probes     []string        `json:"probes"`
	Story      []string        `json:"story"`
	Replay     string          `json:"replay,omitempty"`
}

type jsonProbe struct {
	Name     string              `json:"name"`
	Status   harness.ProbeStatus `json:"status"`
	Reason   string              `json:"reason,omitempty"`
	Symptoms []verdict.Symptom   `json:"symptoms,omitempty"`
}

func (v *view) probeDocument(exitCode int, errs []string) jsonProbeDocument {
	return jsonProbeDocument{
		Schema: probeSchema, ExitCode: exitCode, Errors: errs, Subject: v.subject, Backend: v.backend, Server: v.server, Verdict: v.verdict,
		Message: redact.String(v.headline.String()), Interrupted: v.interrupted, TTL: v.ttl, TraceHash: probesHash(v.probes.Summary),
		WallSeconds: rounded(v.probes.Wall.Seconds()), jsonProbing: *v.probes.json(),
	}
}

func (p *probeView) json() *jsonProbing {
	secrets := redact.FromProcess()
	j := &jsonProbing{Library: p.Library, Findings: []jsonFinding{}, Profile: p.Profile, Calls: p.Calls, Planned: p.Planned, Probes: []jsonProbe{}}
	j.Seen, j.Coverage, j.Contract = p.Seen, p.Coverage, p.contract()
	for _, n := range p.NotTested {
		j.NotTested = append(j.NotTested, probe.NotTested{What: n.What, Why: secrets.String(n.Why)})
	}
	for _, note := range p.Notes {
		j.Notes = append(j.Notes, secrets.String(note))
	}
	for i := range p.findings {
		f := &p.findings[i]
		one := jsonFinding{
			ID: f.ID, Title: f.Title, Limitation: f.Grade == probe.Limitation, Warning: f.Grade == probe.Warning, Accepted: f.Accepted,
			Advice: f.Advice, Probe: f.name(), Shown: f.Shown, Runs: f.Runs, Skipped: f.Skipped,
			Kind: f.Kind, Also: f.Also, Earlier: f.Earlier, Symptom: f.Symptom, Replay: f.replay, Story: storyText(f),
		}
		one.Symptom.Detail = secrets.String(f.Symptom.Detail)
		for _, r := range f.Probes {
			one.Probes = append(one.Probes, probeName(r))
		}
		j.Findings = append(j.Findings, one)
	}
	for _, r := range p.Probes {
		symptoms := redactSymptoms(secrets, r.Verdict.Symptoms)
		j.Probes = append(j.Probes, jsonProbe{probeName(r), r.Outcome.Status, secrets.String(r.Outcome.Reason), symptoms})
	}
	return j
}

// redactSymptoms returns a copy of symptoms without credentials.
func redactSymptoms(secrets *redact.Redactor, symptoms []verdict.Symptom) []verdict.Symptom {
	symptoms = slices.Clone(symptoms)
	for i := range symptoms {
		symptoms[i].Detail = secrets.String(symptoms[i].Detail)
	}
	return symptoms
}

// storyText returns the rows of a finding's story as a terminal shows them.
func storyText(f *findingView) []string {
	t := &terminal{TerminalOptions: TerminalOptions{Width: defaultWidth}}
	t.findingStory(f, true)
	return strings.Split(strings.TrimSuffix(t.b.String(), "\n"), "\n")
}

// probesHash returns a hash of the scenario and of all simulated probes with their results, or "" if they
// cannot be repeated exactly.
func probesHash(s *probe.Summary) string {
	if s.Interrupted || !scenario.Simulated(s.Scenario.Backend) {
		return ""
	}
	h := fnv.New64a()
	values := []any{s.Scenario}
	for _, r := range s.Probes {
		values = append(values, probeName(r), r.TraceHash)
	}
	if err := json.NewEncoder(h).Encode(values); err != nil {
		return ""
	}
	return hexHash(h.Sum64())
}

// junit returns a suite with a test case for each finding and each probe. Only findings fail, so that a
// bug counts once. A probe that is not ok is skipped, with the reason.
func (p *probeView) junit(v *view) junitSuite {
	s := junitSuite{Name: p.title(), Time: junitTime(p.Wall.Seconds()), Out: redact.String(v.headline.String()), Properties: []junitProperty{
		{"subject", v.subject}, {"backend", v.backend}, {"probes", strconv.Itoa(len(p.Probes))}, {"verdict", v.verdict.String()},
	}}
	class := "lockproof." + classSegment(v.subject) + "." + classSegment(v.backend)
	for i := range p.findings {
		f := &p.findings[i]
		t := &terminal{TerminalOptions: TerminalOptions{Width: defaultWidth}}
		t.finding(f, true)
		c := junitCase{Name: cmp.Or(f.ID, f.name()), Class: class + ".findings", Time: junitTime(0)}
		if f.Fails() {
			c.Failure = &junitMessage{Message: f.Title, Type: "violation", Text: t.b.String()}
		} else {
			c.Skipped, c.Out = &junitMessage{Message: f.label() + ": " + f.Title}, t.b.String()
		}
		s.add(c)
	}
	secrets := redact.FromProcess()
	for _, r := range p.Probes {
		c := junitCase{Name: probeName(r), Class: class + ".probes", Time: junitTime(r.Counters.Wall.Seconds())}
		if r.Outcome.Status != harness.ProbeOK {
			c.Skipped = &junitMessage{Message: statusText(secrets, r)}
		}
		s.add(c)
	}
	if v.verdict == verdict.Unknown {
		s.add(junitCase{Name: "decided", Class: class, Time: junitTime(0), Error: &junitMessage{Message: s.Out, Type: "unknown"}})
	}
	return s
}
