package report

import (
	"bytes"
	"embed"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strconv"

	"github.com/lockproof/lockproof/bench"
)

//go:embed assets
var assets embed.FS

// page is what the template shows.
type page struct {
	Title   string
	Results []section
	CSS     template.CSS
}

// section is one result: each chart stands over the table with its figures.
type section struct {
	Title  string
	Advice string
	Facts  []fact
	// Incomplete: it was interrupted; the notes say more.
	Incomplete bool
	Notes      []string
	Key        string
	Groups     []group
}

type group struct {
	Charts []chart
	Table  table
}

// HTML writes r, and further results below it, as one page that needs nothing
// else: it has no script, and its own content policy forbids it to load anything.
// The error is that of w, or says what could not be drawn.
func HTML(w io.Writer, r *bench.Result, more ...*bench.Result) error {
	p := page{Title: title(r)}
	for i, one := range append([]*bench.Result{r}, more...) {
		s, err := newSection(cleaned(one), strconv.Itoa(i+1))
		if err != nil {
			return err
		}
		p.Results = append(p.Results, s)
	}
	t, err := template.ParseFS(assets, "assets/page.html.tmpl")
	if err != nil {
		return fmt.Errorf("benchreport: template: %w", err)
	}
	css, err := assets.ReadFile("assets/page.css")
	if err != nil {
		return fmt.Errorf("benchreport: style: %w", err)
	}
	p.CSS = template.CSS(css) // fixed when the program is built
	var b bytes.Buffer
	if err := t.Execute(&b, p); err != nil {
		return fmt.Errorf("benchreport: page: %w", err)
	}
	if _, err := w.Write(b.Bytes()); err != nil {
		return fmt.Errorf("benchreport: write: %w", err)
	}
	return nil
}

func newSection(r *bench.Result, id string) (section, error) {
	s := section{Title: title(r), Advice: r.Advice, Facts: facts(r), Incomplete: r.Incomplete, Notes: notes(r)}
	timed := []string{"parts", "spread", "cdf"}
	all := charts(r, "chart-"+id)
	for _, t := range tables(r) {
		s.Groups = append(s.Groups, group{Table: t})
	}
	// A chart stands once: over the timings, if it is of these and they have a
	// table of their own, or else over the first table.
	for _, c := range all {
		if err := c.draw(); err != nil {
			return s, err
		}
		at := 0
		if slices.Contains(timed, c.Data.Kind) {
			at = max(0, slices.IndexFunc(s.Groups, func(g group) bool { return g.Table.Title == timings }))
		}
		if len(s.Groups) > 0 {
			s.Groups[at].Charts = append(s.Groups[at].Charts, c)
		}
	}
	if len(s.Groups) > 0 {
		s.Key = key
	}
	return s, nil
}
