package report

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"github.com/lockproof/lockproof/linearizability/verdict"
)

// resultSchema identifies the format that JSON writes. The package comment describes it.
const resultSchema = "lockproof.result/v1"

type jsonDocument struct {
	Schema   string   `json:"schema"`
	ExitCode int      `json:"exit_code"`
	Errors   []string `json:"errors,omitempty"`
	jsonResult
	Runs []jsonResult `json:"runs,omitempty"`
}

type jsonResult struct {
	overview
	Findings []jsonFinding `json:"findings"`
	*randomData
	*probeData
}

type jsonFinding struct {
	ID          string          `json:"id,omitempty"`
	Also        []string        `json:"also,omitempty"`
	Title       string          `json:"title"`
	Grade       verdict.Grade   `json:"grade"`
	Accepted    bool            `json:"accepted,omitempty"`
	Unconfirmed bool            `json:"unconfirmed,omitempty"`
	Advice      string          `json:"advice,omitempty"`
	Symptom     verdict.Symptom `json:"symptom"`
	Clients     []int           `json:"clients,omitempty"`
	Subjects    []string        `json:"subjects,omitempty"`
	Run         string          `json:"run,omitempty"`
	Shown       int             `json:"shown"`
	Runs        int             `json:"runs"`
	Probes      []string        `json:"probes,omitempty"`
	Earlier     []string        `json:"earlier,omitempty"`
	Story       []string        `json:"story"`
	Replay      string          `json:"replay,omitempty"`
	Race        string          `json:"race,omitempty"`
	NoRace      string          `json:"no_race,omitempty"`
	Markdown    string          `json:"markdown,omitempty"`
}

// JSON writes one indented object followed by a newline. errs are errors that belong to no section.
func JSON(w io.Writer, errs []string, sections ...Section) error {
	doc := jsonDocument{Schema: resultSchema, ExitCode: ExitCode(errs, sections...), Errors: errs}
	findings, worst := []jsonFinding{}, Worst(sections...)
	for _, s := range sections {
		r := s.view().json()
		doc.Runs, findings = append(doc.Runs, r), append(findings, r.Findings...)
	}
	if i := slices.IndexFunc(doc.Runs, func(r jsonResult) bool { return r.Verdict == worst }); i >= 0 {
		doc.jsonResult = doc.Runs[i]
	}
	doc.Findings, doc.Interrupted = findings, slices.ContainsFunc(doc.Runs, func(r jsonResult) bool { return r.Interrupted })
	if len(sections) == 1 {
		doc.Runs = nil
	}
	if err := writeIndented(w, doc); err != nil {
		return fmt.Errorf("report: write JSON: %w", err)
	}
	return nil
}

func (v *view) json() jsonResult {
	r := jsonResult{v.overview, []jsonFinding{}, v.random, v.probing}
	for _, e := range v.Findings {
		t := newTerminal(TerminalOptions{})
		t.story(e.Finding)
		f := jsonFinding{
			ID: e.ID, Also: e.Also, Title: e.Title, Grade: e.Grade, Accepted: e.Accepted, Unconfirmed: e.Unconfirmed, Advice: e.Advice,
			Symptom: cleanSymptoms(e.Symptom)[0], Clients: e.Clients(), Run: runName(e.Run), Shown: e.Shown, Runs: e.Runs,
			Earlier: e.Earlier, Story: t.lines, Replay: e.Replay, Subjects: subjectsByClient(e.Run.Scenario),
			Race: e.shownRace(), NoRace: when(e.WhyNoRace() != "", clean(e.NoRace)), Markdown: e.Markdown,
		}
		for _, p := range e.Probes {
			f.Probes = append(f.Probes, p.Scenario.Probe.Name())
		}
		r.Findings = append(r.Findings, f)
	}
	return r
}

func writeIndented(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}
