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
	"github.com/lockproof/lockproof/internal/redact"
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
	Cards     []card
	Corrected *page
	Details   []table
	Map       *probeMap
	Scenario  string
	// Drawing is porcupine's page. It is a part of this one, so that nothing is missing if this one is sent alone.
	Drawing string
	CSS     template.CSS
	JS      template.JS
}

// A card shows a finding, or else a run that has none.
type card struct {
	*entry
	Open      bool
	Remarks   []string
	Timelines []*timeline
	Diagram   *diagram
	// Alone is set on the page of one run, which refers to no other file, and has a Recipe. On the page of a lock's
	// probes, a card has Race, and links to the finding's folder.
	Alone  bool
	Recipe *recipe
	Race   string
}

// HTML writes a section as a single self-contained page. It writes nothing if the template fails.
// The page of a section with a sample can be sent alone: it has no links to other files, and no local paths.
func HTML(w io.Writer, s Section) error {
	if s.Sample() == nil {
		return renderPage(w, "run", newPage(s))
	}
	var page strings.Builder
	if err := renderPage(&page, "run", newPage(s)); err != nil {
		return err
	}
	return writeText(w, pageWithoutLocalPaths(page.String()))
}

func newPage(s Section) *page {
	v := s.view()
	v.Title, v.Subject = clean(v.Title), clean(v.Subject)
	p := &page{view: v, Details: append(v.tables(true), v.facts()), Map: newProbeMap(v), Drawing: s.Folder.drawing, CSS: pageCSS, JS: pageJS}
	for i := range v.Findings {
		p.addCard(s, &v.Findings[i])
	}
	if v.Sample != nil && len(v.Findings) == 0 {
		p.addCard(s, &entry{Finding: v.passed})
	}
	if r := v.Sample; r != nil && r.Scenario.Subject != "" {
		text := scenarioText(sendableScenario(r.Scenario))
		inRecipe := slices.ContainsFunc(p.Cards, func(c card) bool { return c.Recipe != nil && c.Recipe.Text == text })
		p.Scenario = when(!inRecipe, text)
	}
	if c := s.corrected(); c != nil {
		p.Corrected = newPage(*c)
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

func (p *page) addCard(s Section, e *entry) {
	c := card{entry: e, Open: p.features(e), Remarks: e.remarks()}
	if p.Sample != nil {
		c.Alone, c.Recipe = true, s.recipe(e)
	} else {
		c.Race, e.Replay = e.shownRace(), redact.String(e.Replay)
	}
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
