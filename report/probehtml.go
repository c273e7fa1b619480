package report

import (
	"cmp"
	"html/template"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/probe"
	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/redact"
	lin "github.com/lockproof/lockproof/linearizability"
)

// Limits on the lines of a diagram, which keep a page with 400 probes near one megabyte.
const (
	findingDiagramLines = 16
	failedDiagramLines  = 30
	passedDiagramLines  = 14
	singleDiagramLines  = 200
)

// probePage is the data of probe.html.tmpl.
type probePage struct {
	Title, Counts, Verdict, Reason string
	Seen                           []string
	Facts, Profile, Calls          []fact
	Findings                       []pageFinding
	// Single is the probe of a page about one run. Such a page has no grid.
	Single         *pageProbe
	Replay         string
	Faults         []string
	Rows           []gridRow
	Plain, Probes  []*pageProbe // Plain have no fault
	Key            []pageProbe
	Untested, Note []string
	CSS            template.CSS
}

type pageFinding struct {
	Number                                                   int
	ID, Title, Kind, Class, Advice, Unsent, Evidence, Replay string
	Open                                                     bool
	Probe                                                    *pageProbe
}

// pageProbe is a probe with its sequence diagram.
type pageProbe struct {
	ID, Name, Status, Class, Symbol, Detail string
	Lines                                   []diagramLine
	Omitted                                 int
}

type diagramLine struct{ Class, Time, Who, Starts, Text, Reply, Note string }

// gridRow has the probes of one point, for each fault. Step is set in the first row of a step.
type gridRow struct {
	Step, Point string
	Cells       [][]*pageProbe
}

// html writes the page: the findings, and a grid of points and faults whose cells open sequence diagrams.
// It needs no script.
func (p *probeView) html(w io.Writer) (err error) {
	page := probePage{
		Title: p.title(), Counts: p.counts(), Verdict: p.verdict.String(), Reason: redact.String(p.reason),
		Seen: p.Seen, Profile: p.profileFacts(), Calls: p.callFacts(true),
		Facts: slices.DeleteFunc([]fact{{"subject", p.Scenario.Subject}, {"server", p.Server}, {"ttl", humanize.Duration(p.Scenario.TTL.D())}},
			func(f fact) bool { return f.Value == "" }),
	}
	if p.single {
		page.Single = newPageProbe(p.Probes[0], firstSymptom(p.Probes[0]), singleDiagramLines)
		page.Replay = p.replay
	} else {
		page.addFindings(p)
		page.addGrid(p)
	}
	for _, n := range p.NotTested {
		page.Untested = append(page.Untested, redact.String(n.What+": "+n.Why))
	}
	for _, note := range p.Notes {
		page.Note = append(page.Note, redact.String(note))
	}
	if page.CSS, err = styles("report.css", "probe.css"); err != nil {
		return err
	}
	return execute(w, "probe.html.tmpl", page)
}

func (page *probePage) addFindings(p *probeView) {
	for i := range p.findings {
		f := &p.findings[i]
		one := pageFinding{
			Number: f.number, ID: strings.Join(append([]string{f.ID}, f.Also...), " "), Title: f.Title, Kind: "violation", Class: "violation",
			Advice: f.Advice, Unsent: f.unsent, Evidence: f.evidence(), Replay: f.replay,
			Open: f.Fails() && i < maxStories, Probe: newPageProbe(f.Probes[0], &f.Symptom, findingDiagramLines),
		}
		switch {
		case f.Grade != probe.Violation:
			one.Kind, one.Class = f.Grade.String(), "unknown"
		case f.Accepted:
			one.Kind, one.Class = "accepted", "na"
		}
		page.Findings = append(page.Findings, one)
	}
}

func (page *probePage) addGrid(p *probeView) {
	var steps []string
	var points []script.Point
	samePoint := func(a script.Point) func(script.Point) bool {
		return func(b script.Point) bool { return a.Step == b.Step && a.Index == b.Index }
	}
	for _, r := range p.Probes { // faults at requests come first, because their columns are the full ones
		if q := r.Scenario.Probe; q.Point.Index > 0 {
			page.Faults = appendNew(page.Faults, q.Fault)
		}
	}
	for _, r := range p.Probes {
		if q := r.Scenario.Probe; q.Fault != "" {
			steps, page.Faults = appendNew(steps, q.Point.Step), appendNew(page.Faults, q.Fault)
			if !slices.ContainsFunc(points, samePoint(q.Point)) {
				points = append(points, q.Point)
			}
		}
	}
	slices.SortFunc(points, func(a, b script.Point) int {
		return cmp.Or(slices.Index(steps, a.Step)-slices.Index(steps, b.Step), a.Index-b.Index)
	})
	for i, point := range points {
		row := gridRow{Point: p.pointName(point), Cells: make([][]*pageProbe, len(page.Faults))}
		if i == 0 || points[i-1].Step != point.Step {
			row.Step = point.Step
		}
		page.Rows = append(page.Rows, row)
	}
	for i, r := range p.Probes {
		limit := passedDiagramLines
		if firstSymptom(r) != nil {
			limit = failedDiagramLines
		}
		one, q := newPageProbe(r, firstSymptom(r), limit), r.Scenario.Probe
		one.ID = "p" + strconv.Itoa(i)
		page.Probes = append(page.Probes, one)
		if q.Fault == "" {
			page.Plain = append(page.Plain, one)
			continue
		}
		cell := &page.Rows[slices.IndexFunc(points, samePoint(q.Point))].Cells[slices.Index(page.Faults, q.Fault)]
		*cell = append(*cell, one)
	}
	for _, status := range []harness.ProbeStatus{harness.ProbeViolation, harness.ProbeLimitation,
		harness.ProbeOK, harness.ProbeNotReached, harness.ProbeUnknown} {
		class, symbol := statusStyle(status)
		page.Key = append(page.Key, pageProbe{Status: string(status) + " (" + strconv.Itoa(p.Count(status)) + ")", Class: class, Symbol: symbol})
	}
}

func appendNew[T comparable](all []T, one T) []T {
	if slices.Contains(all, one) {
		return all
	}
	return append(all, one)
}

// pointName names a point within its step.
func (p *probeView) pointName(point script.Point) string {
	if point.Index == 0 {
		return "between requests"
	}
	op := point.Op
	for _, c := range p.Calls {
		if c.Step == point.Step && point.Index <= len(c.Ops) {
			op = cmp.Or(op, c.Ops[point.Index-1])
		}
	}
	return strconv.Itoa(point.Index) + " " + op
}

// statusStyle returns the CSS class of a status, and a symbol for readers who cannot tell colors apart.
func statusStyle(status harness.ProbeStatus) (class, symbol string) {
	switch status {
	case harness.ProbeOK:
		return "ok", "✓"
	case harness.ProbeViolation:
		return "violation", "✕"
	case harness.ProbeLimitation:
		return "unknown", "!"
	case harness.ProbeNotReached:
		return "na", "–"
	}
	return "na", "?"
}

func newPageProbe(r *harness.Result, symptom *lin.Symptom, limit int) *pageProbe {
	s := probeStory(r, symptom, limit)
	p := &pageProbe{Name: probeName(r), Status: string(r.Outcome.Status), Detail: redact.String(r.Outcome.Reason), Omitted: s.omitted}
	p.Class, p.Symbol = statusStyle(r.Outcome.Status)
	if symptom != nil {
		p.Detail = symptomText(r, symptom)
	}
	for i := range s.lines {
		l := &s.lines[i]
		starts := "" // goes above the arrow
		if l.call != nil && len(l.notes) > 0 && l.notes[0] == l.call.starts() {
			starts, l.notes = l.notes[0], l.notes[1:]
		}
		p.Lines = append(p.Lines, diagramLine{l.classes(), formatTime(int64(l.at), false), s.name(l.client), starts, l.text, l.reply, l.note()})
	}
	return p
}

// classes returns the CSS classes that draw a line; probe.css explains them. They are short because a page
// has thousands of lines.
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
