package report

import (
	"html/template"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Limits that keep the page small, however many probes there are. The folder of a finding has its full diagram.
const (
	maxDiagrams         = 20
	findingDiagramLines = 16
	failedDiagramLines  = 30 // of a random run
	singleDiagramLines  = 200
	maxUndecided        = 20 // probes that are listed with their reason
)

// probePage is the data of probe.html.tmpl.
type probePage struct {
	Title, Counts, Verdict, Reason, Covered string
	Seen                                    []string
	Facts, Profile                          []fact
	Findings                                []pageFinding
	// Single is the probe of a page about one run. Such a page has no tree and no grid.
	Single                *pageProbe
	Replay, Visualization string
	// Symptoms describe the findings of such a page.
	Symptoms []pageFinding
	// Tree has the generated scripts, and Written the others.
	Tree, Written  scriptNode
	Faults         []string
	Rows           []*gridRow
	Key            []statusStyle
	Untested, Note []string
	CSS            template.CSS
}

type pageFinding struct {
	Number                                                  int
	ID, Title, Label, Class, Name, Advice, Evidence, Replay string
	Remarks                                                 []string
	Open, Visualized                                        bool
	Calls                                                   []callLine
	Probe                                                   *pageProbe // nil beyond maxDiagrams
}

// pageProbe is a probe with its sequence diagram.
type pageProbe struct {
	statusStyle
	Detail  string
	Lines   []diagramLine
	Omitted int
	// Timeline is set for an application.
	Timeline *workTimeline
}

type diagramLine struct{ Class, Time, Who, Starts, Text, Reply, Note string }

// A statusStyle has the CSS class of a status, and a symbol for readers who cannot tell colors apart.
type statusStyle struct {
	Status        harness.ProbeStatus
	Class, Symbol string
}

// statusStyles is ordered from the gravest status.
var statusStyles = [...]statusStyle{
	{harness.ProbeViolation, "violation", "✕"}, {harness.ProbeWarning, "unknown", "!"}, {harness.ProbeUnknown, "unknown", "?"},
	{harness.ProbeLimitation, "noted", "~"}, {harness.ProbeOK, "ok", "✓"}, {harness.ProbeNotReached, "na", "–"},
}

// gravity returns the index of a status in statusStyles. Any other word has the last, neutral style.
func gravity(status harness.ProbeStatus) int {
	i := 0
	for i < len(statusStyles)-1 && statusStyles[i].Status != status {
		i++
	}
	return i
}

// A tally counts probes. It is shown with the style of the gravest.
type tally struct {
	statusStyle
	// Worst of all Total probes have the gravest status. Finding is the number of the first one's finding, or 0.
	Worst, Total, Finding int
	counts                [len(statusStyles)]int
}

func (t *tally) add(r *harness.Result, finding int) {
	i := gravity(r.Outcome.Status)
	if t.Total == 0 || i < gravity(t.Status) {
		t.statusStyle, t.Finding = statusStyles[i], finding
	}
	t.counts[i]++
	t.Worst, t.Total = t.counts[gravity(t.Status)], t.Total+1
}

// Text lists the counts, as in "violation: 2, ok: 17".
func (t *tally) Text() string {
	var parts []string
	for i, n := range t.counts {
		if n > 0 {
			parts = append(parts, string(statusStyles[i].Status)+": "+strconv.Itoa(n))
		}
	}
	return strings.Join(parts, ", ")
}

// A scriptNode is a call in the prefix tree of scripts. Its tally has the scripts that begin with the calls up to it.
type scriptNode struct {
	tally
	Call string
	// Own is the status of the script that ends here, if that was run.
	Own      harness.ProbeStatus
	Open     bool
	Children []*scriptNode
}

// Fails reports whether the script that ends at n was run, and was not ok.
func (n *scriptNode) Fails() bool { return n.Own != "" && n.Own != harness.ProbeOK }

// insert adds a script below n. If lead is set, it opens the way there. Beyond the default depth, only that way
// has nodes, so that the size of the tree does not depend on the budget.
func (n *scriptNode) insert(calls []string, r *harness.Result, finding int, lead bool) {
	n.add(r, finding)
	for depth, call := range calls {
		i := slices.IndexFunc(n.Children, func(child *scriptNode) bool { return child.Call == call })
		if i < 0 && depth >= script.Reach && !lead {
			return
		}
		if i < 0 {
			i, n.Children = len(n.Children), append(n.Children, &scriptNode{Call: call})
		}
		n.Open, n = n.Open || lead, n.Children[i]
		n.add(r, finding)
	}
	n.Own = r.Outcome.Status
}

// A gridRow has the probes of one point, by fault. Step is set in the first row of a step.
type gridRow struct {
	Step    string
	Point   script.Point
	ByFault map[string]*tally
}

// html writes the page: the findings, the tree of scripts, and the grid of requests and faults. It needs no script.
func (p *probeView) html(w io.Writer) error {
	page := &probePage{
		Title: p.title(), Counts: p.counts(), Verdict: p.verdict.String(), Reason: redact.String(p.reason),
		Seen: p.Seen, Profile: p.profileFacts(), Covered: p.Coverage.String(), Key: statusStyles[:],
		CSS: reportCSS + probeCSS,
		Facts: slices.DeleteFunc([]fact{{"subject", p.Scenario.Subject}, {"server", p.Server}, {"ttl", humanize.Duration(p.Scenario.TTL.D())}},
			func(f fact) bool { return f.Value == "" }),
	}
	if a := p.Scenario.Application; a != nil && len(a.Command) > 0 {
		page.Facts = []fact{{"command", strings.Join(a.Command, " ")}, {"server", p.Server}}
	}
	if p.single {
		page.Single, page.Replay = newPageProbe(p.Probes[0], firstSymptom(p.Probes[0]), singleDiagramLines), p.replay
		page.Visualization = p.visualization
		for i := range p.findings {
			page.Symptoms = append(page.Symptoms, newPageFinding(&p.findings[i]))
		}
	} else {
		page.addFindings(p)
		page.addProbes(p)
		page.Untested = p.untested(maxUndecided, harness.ProbeUnknown)
	}
	for _, note := range p.Notes {
		page.Note = append(page.Note, redact.String(note))
	}
	return execute(w, "probe.html.tmpl", page)
}

func newPageFinding(f *findingView) pageFinding {
	return pageFinding{
		Number: f.number, ID: strings.Join(f.IDs(), " "), Title: f.Title, Name: f.name(),
		Label: f.label(), Class: statusStyles[gravity(harness.ProbeStatus(f.label()))].Class,
		Advice: f.Advice, Evidence: f.evidence(), Replay: f.replay, Calls: f.calls, Visualized: f.visualization != "",
		Remarks: []string{symptomText(f.Probes[0], &f.Symptom), f.accompanying(), f.grounds(), f.unsent, f.continuation()},
	}
}

func (page *probePage) addFindings(p *probeView) {
	for i := range p.findings {
		f := &p.findings[i]
		one := newPageFinding(f)
		one.Open = f.label() == p.gravest() && i < maxStories
		if i < maxDiagrams {
			one.Probe = newPageProbe(f.Probes[0], &f.Symptom, findingDiagramLines)
		}
		page.Findings = append(page.Findings, one)
	}
}

// addProbes counts each probe in the tree if it has no fault, and otherwise in the cell of its first fault.
func (page *probePage) addProbes(p *probeView) {
	findingOf, leads := map[*harness.Result]int{}, map[*harness.Result]bool{}
	for _, f := range slices.Backward(p.findings) {
		leads[f.Probes[0]] = true
		for _, r := range f.Probes {
			findingOf[r] = f.number
		}
	}
	for _, r := range p.Probes {
		q := r.Scenario.Probe
		if q.Fault != "" {
			page.cell(q).add(r, findingOf[r])
			continue
		}
		calls, err := script.Parse(q.Script)
		if err != nil {
			page.Written.insert([]string{q.Script}, r, findingOf[r], false)
			continue
		}
		var path []string
		for _, c := range calls {
			path = append(path, callText(c))
		}
		page.Tree.insert(path, r, findingOf[r], leads[r])
	}
	if p.Scenario.Application != nil {
		for _, r := range p.Probes {
			if name := r.Scenario.Probe.Fault; name != "" {
				page.Faults = appendNew(page.Faults, name)
			}
		}
		return
	}
	// Faults at requests come first, because their columns are the full ones.
	for _, atRequest := range []bool{true, false} {
		for _, f := range script.Faults() {
			if slices.ContainsFunc(page.Rows, func(row *gridRow) bool { return row.ByFault[f.Name] != nil && row.Point.Index > 0 == atRequest }) {
				page.Faults = appendNew(page.Faults, f.Name)
			}
		}
	}
}

// cell returns the cell of a probe's first fault. Probes are ordered by their points, so a new row is the last.
func (page *probePage) cell(q *script.Probe) *tally {
	i := slices.IndexFunc(page.Rows, func(row *gridRow) bool { return row.Point == q.Point })
	if i < 0 {
		i, page.Rows = len(page.Rows), append(page.Rows, &gridRow{Point: q.Point, ByFault: map[string]*tally{}})
		if i == 0 || page.Rows[i-1].Point.Step != q.Point.Step {
			page.Rows[i].Step = sequenceText(q.Point.Step)
		}
	}
	cells := page.Rows[i].ByFault
	if cells[q.Fault] == nil {
		cells[q.Fault] = &tally{}
	}
	return cells[q.Fault]
}

func appendNew[T comparable](all []T, one T) []T {
	if slices.Contains(all, one) {
		return all
	}
	return append(all, one)
}

func newPageProbe(r *harness.Result, symptom *verdict.Symptom, limit int) *pageProbe {
	s := probeStory(r, symptom, limit)
	p := &pageProbe{statusStyle: statusStyles[gravity(r.Outcome.Status)], Detail: redact.String(r.Outcome.Reason), Omitted: s.omitted}
	if r.Scenario.Application != nil {
		p.Timeline = newWorkTimeline(r)
	}
	if symptom != nil {
		p.Detail = symptomText(r, symptom)
	}
	for i := range s.lines {
		l := &s.lines[i]
		starts := "" // goes above the arrow
		if l.call != nil && len(l.notes) > 0 && l.notes[0] == l.call.starts() {
			starts, l.notes = l.notes[0], l.notes[1:]
		}
		p.Lines = append(p.Lines, diagramLine{l.classes(), formatTime(l.at), s.name(l.client), starts, l.text, l.reply, l.note()})
	}
	return p
}

// classes returns the CSS classes that draw a line; probe.css explains them.
func (l *storyLine) classes() string {
	classes := []string{"s"}
	if l.client >= 0 {
		classes[0] = "c" + strconv.Itoa(min(l.client, script.Observer))
	}
	for _, c := range []struct {
		name string
		set  bool
	}{
		{"q", l.isMessage()}, {"u", l.undelivered}, {"w", l.unanswered}, {"d", l.held}, {"f", l.faulted}, {"x", l.symptom},
		{"h0", l.holders&(1<<script.Victim) != 0}, {"h1", l.holders&(1<<script.Contender) != 0}, {"h2", l.holders&(1<<script.Observer) != 0},
	} {
		if c.set {
			classes = append(classes, c.name)
		}
	}
	return strings.Join(classes, " ")
}
