package report

import (
	"bytes"
	"embed"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strconv"

	"github.com/lockproof/lockproof/bench/result"
)

//go:embed assets
var assets embed.FS

// page is the data of the HTML template.
type page struct {
	Title   string
	Results []section
	CSS     template.CSS
}

// section is one result, with each chart above its table.
type section struct {
	Title      string
	Advice     string
	Facts      []fact
	Incomplete bool
	Notes      []string
	Legend     string
	Groups     []group
}

type group struct {
	Charts []chart
	Table  table
}

// writeHTML writes one or more results as a self-contained page. The page has no scripts,
// and its content security policy forbids loading anything.
func writeHTML(w io.Writer, r *result.Result, more ...*result.Result) error {
	p := page{Title: title(r)}
	for i, one := range append([]*result.Result{r}, more...) {
		s, err := newSection(sanitized(one), strconv.Itoa(i+1))
		if err != nil {
			return err
		}
		p.Results = append(p.Results, s)
	}
	t, err := template.ParseFS(assets, "assets/page.html.tmpl")
	if err != nil {
		return fmt.Errorf("report: template: %w", err)
	}
	css, err := assets.ReadFile("assets/page.css")
	if err != nil {
		return fmt.Errorf("report: style: %w", err)
	}
	p.CSS = template.CSS(css) // embedded, so trusted
	var b bytes.Buffer
	if err := t.Execute(&b, p); err != nil {
		return fmt.Errorf("report: page: %w", err)
	}
	if _, err := w.Write(b.Bytes()); err != nil {
		return fmt.Errorf("report: write: %w", err)
	}
	return nil
}

func newSection(r *result.Result, id string) (section, error) {
	s := section{Title: title(r), Advice: r.Advice, Facts: facts(r), Incomplete: r.Incomplete, Notes: notes(r)}
	timed := []string{"parts", "spread", "cdf"}
	all := charts(r, "chart-"+id)
	for _, t := range tables(r) {
		s.Groups = append(s.Groups, group{Table: t})
	}
	// Each chart appears once: latency charts above the latency table if there is one, all
	// others above the first table.
	for _, c := range all {
		if err := c.draw(); err != nil {
			return s, err
		}
		at := 0
		if slices.Contains(timed, c.Data.Kind) {
			at = max(0, slices.IndexFunc(s.Groups, func(g group) bool { return g.Table.Title == latencyTitle }))
		}
		if len(s.Groups) > 0 {
			s.Groups[at].Charts = append(s.Groups[at].Charts, c)
		}
	}
	if len(s.Groups) > 0 {
		s.Legend = legend
	}
	return s, nil
}
