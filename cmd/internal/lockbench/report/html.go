package report

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"

	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

var (
	//go:embed page.html.tmpl
	pageTemplate string
	//go:embed page.css
	pageStyle string
)

// page is the data of the HTML template.
type page struct {
	*result.Result
	CSS                  template.CSS
	Headline, Conditions string
	Setup                string
	Caption              string
	Chart                template.HTML
	Table                table
	Facts                []fact
}

// writeHTML writes r, which must be sanitized, as a self-contained page with the chart c, if that is not nil.
// The page has no scripts, and its content security policy forbids loading anything.
func writeHTML(w io.Writer, r *result.Result, c *drawing) error {
	p := page{Result: r, CSS: template.CSS(pageStyle), Setup: setup(r), Table: newTable(r), Facts: facts(r)}
	p.Headline, p.Conditions = r.Headline()
	if c != nil {
		p.Caption, p.Chart = c.caption, template.HTML(c.svg()) // its text is escaped
	}
	t, err := template.New("page").Parse(pageTemplate)
	if err == nil {
		err = t.Execute(w, p)
	}
	if err != nil {
		return fmt.Errorf("report: page: %w", err)
	}
	return nil
}
