package report

import (
	"bytes"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/report/story"
)

// The parts of the page. The style and the script are not escaped, and contain no run data.
var (
	//go:embed assets/report.html.tmpl
	pageTemplate string
	//go:embed assets/report.css
	pageCSS template.CSS
	//go:embed assets/report.js
	pageJS template.JS
)

// Limits that keep the page small, however many findings there are. The folder of a finding has more of it.
const (
	maxDiagrams           = 20
	diagramLines          = 30
	manyEvents, fewEvents = 6000, 300
)

// page is the data of the template.
type page struct {
	*view
	Cards         []card
	Corrected     *page
	Details       []table
	Map           *probeMap
	Scenario      string
	Visualization bool
	CSS           template.CSS
	JS            template.JS
}

// A card shows a finding, or else a run that has none.
type card struct {
	*entry
	Open      bool
	Remarks   []string
	Timelines []*timeline
	Diagram   *diagram
}

// HTML writes a section as a single self-contained page. It writes nothing if the template fails.
func HTML(w io.Writer, s Section) error { return renderPage(w, "run", newPage(s)) }

func newPage(s Section) *page {
	v := s.view()
	p := &page{view: v, Details: v.tables(true), Map: newProbeMap(v), Visualization: s.Folder.path(VisualizationFile) != "", CSS: pageCSS, JS: pageJS}
	for i := range v.Findings {
		p.addCard(&v.Findings[i])
	}
	if v.Sample != nil && len(v.Findings) == 0 {
		p.addCard(&entry{Finding: v.passed, Replay: v.Replay})
	}
	if r := v.Sample; r != nil && r.Scenario.Subject != "" {
		text, _ := r.Scenario.Encode() // the page can do without it
		p.Scenario = string(text)
	}
	if c := s.corrected(); c != nil {
		p.Corrected = newPage(*c)
		for _, card := range p.Corrected.Cards {
			card.Folder = correctedFolder // its links are followed from this page
		}
	}
	return p
}

// renderPage writes the page of the named template. It writes nothing if the template fails.
func renderPage(w io.Writer, name string, data any) error {
	t, err := template.New("run").Funcs(template.FuncMap{"time": story.Time, "tone": tone}).Parse(pageTemplate)
	if err != nil {
		return fmt.Errorf("report template: %w", err)
	}
	var b bytes.Buffer
	if err := t.ExecuteTemplate(&b, name, data); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	_, err = w.Write(b.Bytes())
	return err
}

// tone returns the CSS class for a result, or "" for any other text.
func tone(label any) string {
	return map[string]string{
		"ok": "ok", "violation": "violation", "unknown": "unknown", "undecided": "unknown", "unconfirmed": "unknown", "warning": "unknown",
		"limitation": "noted", "accepted": "na", "not reached": "na", "no takeover": "na",
		"not checked": "na", "not run": "na", "informational": "na",
	}[fmt.Sprint(label)]
}

func (p *page) addCard(e *entry) {
	c := card{entry: e, Open: p.features(e), Remarks: e.remarks()}
	lines, events := diagramLines, fewEvents
	if e.Run == p.Sample {
		events = manyEvents
		if p.probing != nil {
			lines = longStory
		}
	}
	if e.Number <= maxDiagrams {
		c.Timelines = timelinesOf(e.Finding, events)
		if e.Number > 0 || p.probing != nil { // a whole random run is too long to tell
			c.Diagram = newDiagram(e.Finding, lines)
			c.Remarks = append(c.Diagram.Remarks, c.Remarks...)
		}
	}
	p.Cards = append(p.Cards, c)
}

// A diagram is a story as a sequence diagram. The first client is left of the server, and the others are right of it.
type diagram struct {
	story.Story
	// Columns has the column of each client, and of fault.Store.
	Columns map[int]column
}

// A column is a name at a position, in percent of the width.
type column struct {
	Name string
	X    int
}

// The positions of the first client, the server, the second client and the last one.
const firstColumn, serverColumn, secondColumn, lastColumn = 3, 42, 74, 96

func newDiagram(f finding.Finding, limit int) *diagram {
	d := &diagram{story.Of(f, limit), map[int]column{}}
	clients := []int{fault.Store}
	for _, l := range d.Lines {
		clients = append(append(clients, l.Client), l.Holders...)
	}
	slices.Sort(clients)
	clients = slices.Compact(clients)
	for i, c := range clients {
		x := secondColumn + (lastColumn-secondColumn)*(i-2)/max(1, len(clients)-3)
		if i < 2 {
			x = []int{serverColumn, firstColumn}[i]
		}
		d.Columns[c] = column{story.Name(c), x}
	}
	return d
}

// Classes returns the CSS classes that draw a line.
func (d *diagram) Classes(l *story.Line) string {
	x := d.Columns[l.Client].X
	return strings.Join(slices.DeleteFunc([]string{
		when(x < serverColumn, "left"), when(x > serverColumn, "right"), when(l.IsMessage(), "message"),
		when(l.Undelivered, "undelivered"), when(l.Unanswered, "unanswered"),
		when(l.Faulted, "faulted"), when(len(l.Cited) > 0, "cited"), when(l.Kind == story.Symptom, "symptom"),
	}, func(class string) bool { return class == "" }), " ")
}
