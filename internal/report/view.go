package report

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/live/lastwords"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/report/story"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A view is what every format shows of a section, whatever was run.
type view struct {
	overview
	// Title says what was run, and Outcome how that went, in a few words.
	Title, Outcome string
	Findings       []entry
	Tables         []table
	Checks         []check
	// Sample is the run that stands for the section, or nil. Replay is the command that repeats it.
	Sample *executor.Result
	Replay string
	// library is the name and version that the subject gives itself, if it does.
	library string
	// passed stands in for a finding if Sample is shown without one.
	passed finding.Finding
	// Probes are the probes of a section that has many.
	Probes []*executor.Result
	// One of these has the numbers behind Tables.
	random  *randomData
	probing *probeData
}

// overview has the fields that every result has in JSON.
type overview struct {
	Subject     string         `json:"subject"`
	Other       string         `json:"other_subject,omitempty"`
	Backend     string         `json:"backend"`
	Server      string         `json:"server,omitempty"`
	Verdict     verdict.Status `json:"verdict"`
	Message     string         `json:"message"`
	Interrupted bool           `json:"interrupted,omitempty"`
	FastForward bool           `json:"fast_forward,omitempty"`
	// Warnings qualify the verdict.
	Warnings    []string      `json:"warnings,omitempty"`
	NotTested   []string      `json:"not_tested,omitempty"`
	Notes       []string      `json:"notes,omitempty"`
	Repeat      string        `json:"repeat,omitempty"`
	TTL         time.Duration `json:"ttl_ns,omitempty"`
	TraceHash   string        `json:"trace_hash,omitempty"`
	WallSeconds float64       `json:"wall_seconds"`
	Row         *Row          `json:"comparison,omitempty"`
}

// A table has rows of text. With a Header, all columns but the first are numbers. Without, the last one is prose.
type table struct {
	Title  string
	Header []string
	Rows   [][]string
	// brief limits the table to the terminal's summary, and detail to verbose output and the page.
	brief, detail bool
}

func (t *table) add(cells ...string) { t.Rows = append(t.Rows, cells) }

// tables returns the tables of the summary or of the detailed output.
func (v *view) tables(detailed bool) []table {
	list := func(title string, items []string) table {
		t := table{Title: title}
		for _, item := range items {
			t.add("-", item)
		}
		return t
	}
	all := append(slices.Clone(v.Tables), list("not tested", v.NotTested), list("notes", v.Notes))
	return slices.DeleteFunc(all, func(t table) bool {
		if detailed {
			return t.brief || len(t.Rows) == 0
		}
		return t.detail || len(t.Rows) == 0
	})
}

// A check is a property or a probe, as a test case.
type check struct {
	group, name, message string
	status               verdict.Status
	wall                 time.Duration
}

// An entry is a finding in a report.
type entry struct {
	finding.Finding
	Number int
	// Replay is the command that repeats it, and Folder its run folder relative to that of the section.
	// Visualization is the path of porcupine's, and Markdown that of the file to send. Each may be empty.
	Replay, Folder, Visualization, Markdown string
	// unsent names a request that the fault prevented.
	unsent string
}

// ReplayLabel returns the words that introduce e.Replay.
func (e *entry) ReplayLabel() string {
	return "replay" + when(e.Run.Params.FastForward, " in real time")
}

// Label returns what a finding counts as.
func (e *entry) Label() string {
	switch {
	case e.Symptom.Undecided:
		return "undecided"
	case e.Unconfirmed:
		return "unconfirmed"
	case e.Accepted && e.Grade == verdict.GradeViolation:
		return "accepted"
	}
	return e.Grade.String()
}

// remarks returns the sentences that follow the story.
func (e *entry) remarks() []string {
	all := []string{clean(whoRunsWhat(e.Run.Scenario)), e.unsent, e.grounds(), when(e.Run.Params.FastForward, timeSkipped)}
	if len(e.Accompanying) > 0 {
		all = append(all, "also broken: "+joinWords(e.Accompanying))
	}
	// The subject's own error is often what its users have reported, so quote the error even if it is
	// only a side effect.
	for _, s := range e.Run.Verdict.Symptoms {
		isError := s.Kind == verdict.ReplicaFails || s.Kind == verdict.CallFails || s.Kind == verdict.Unexpected
		if isError && slices.Contains(e.Accompanying, s.Kind) {
			all = append(all, s.Detail)
		}
	}
	return slices.DeleteFunc(all, func(s string) bool { return s == "" })
}

// subjectsByClient returns the subject of each client, or nil if all have the same.
func subjectsByClient(s scenario.Scenario) []string {
	if s.OtherSubject == "" {
		return nil
	}
	return slices.Repeat(s.Subjects(), s.Clients)[:s.Clients]
}

// whoRunsWhat names the clients of each of two subjects. For one subject it returns "".
func whoRunsWhat(s scenario.Scenario) string {
	clients := map[string][]string{}
	for i, subject := range subjectsByClient(s) {
		clients[subject] = append(clients[subject], story.Name(i))
	}
	runs := func(subject string) string {
		return when(clients[subject] != nil, subject+" runs in "+joinWords(clients[subject]))
	}
	return clauses(runs(s.Subject), runs(s.OtherSubject))
}

// grounds says why a finding is a limitation: what the lock lacks, and what it declares.
func (e *entry) grounds() string {
	if e.Run.Params.Kind == history.KindTasks { // the advice says it
		return ""
	}
	var parts []string
	if e.Symptom.Lacks != "" {
		parts = append(parts, "lacks "+e.Symptom.Lacks)
	}
	if c := e.Run.Params.Declared(); c != (history.Contract{}) {
		parts = append(parts, "declares "+c.String())
	}
	if e.Grade != verdict.GradeLimitation || len(parts) == 0 {
		return ""
	}
	return "This lock " + strings.Join(parts, ", and ") + "."
}

// Evidence says which run shows a finding, and how often it showed.
func (e *entry) Evidence() string {
	parts := []string{runName(e.Run)}
	if s := e.Run.Scenario; s.ShrunkFrom != nil {
		parts[0] += " with " + humanize.Counted(s.Clients, "client") + " and " + humanize.Counted(len(s.Plan), "fault")
	}
	if features := e.Run.Scenario.Features; len(features) > 0 {
		parts = append(parts, "features: "+strings.Join(features, ", "))
	}
	if e.Runs > 1 || e.ID != "" && e.Grade == verdict.GradeViolation {
		parts = append(parts, "seen in "+humanize.Count(e.Shown)+" of "+humanize.Counted(e.Runs, "run")+explore.Needs(e.Earlier))
	}
	if len(e.Probes) > 1 {
		parts = append(parts, "also in "+humanize.Counted(len(e.Probes)-1, "other probe"))
	}
	if e.Skipped > 0 {
		parts = append(parts, "skipped "+humanize.Counted(e.Skipped, "probe")+" with these calls")
	}
	return clauses(parts...)
}

// runName names a probe or a seed. It returns "" if only the history is known.
func runName(r *executor.Result) string {
	switch s := r.Scenario; {
	case s.Subject == "":
		return ""
	case s.Probe != nil && s.Probe.Race != "":
		return "race " + s.Probe.Name()
	case s.Probe != nil:
		return "probe " + s.Probe.Name()
	}
	return r.Scenario.Label()
}

// titleOf names a lock and its backend.
func titleOf(lock, backend string) string {
	switch backend {
	case "":
		return "recorded history"
	case scenario.BackendSim:
		return lock + " on the simulator"
	}
	return lock + " on " + backend
}

// clauses joins the parts that are not empty.
func clauses(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), "; ")
}

func joinWords[S ~string](words []S) string {
	var all []string
	for _, w := range words {
		all = append(all, string(w))
	}
	return strings.Join(all, ", ")
}

// clean removes secrets and control characters from untrusted text, and puts it on one line. Of a program's
// last output it keeps only the message.
func clean(text string) string { return humanize.Line(lastwords.Brief(redact.String(text))) }

func cleanAll(texts []string) (all []string) {
	for _, text := range texts {
		all = append(all, clean(text))
	}
	return all
}

// cleanSymptoms returns a copy of symptoms without secrets.
func cleanSymptoms(symptoms ...verdict.Symptom) (all []verdict.Symptom) {
	for _, s := range symptoms {
		s.Detail = clean(s.Detail)
		all = append(all, s)
	}
	return all
}

// hexHash formats a trace hash as sixteen hex digits. It returns "" for 0, which means that there is none.
func hexHash(h uint64) string {
	if h == 0 {
		return ""
	}
	return fmt.Sprintf("%016x", h)
}
