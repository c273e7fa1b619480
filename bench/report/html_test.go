package report

import (
	"encoding/xml"
	"errors"
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/bench/result"
)

func TestHTMLIsSelfContained(t *testing.T) {
	for _, name := range examples() {
		page := render(t, func(w io.Writer) error { return writeHTML(w, example(t, name)) })
		if !strings.Contains(page, `http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'; img-src data:"`) {
			t.Errorf("%s: the content security policy is missing", name)
		}
		loads := regexp.MustCompile(`(?i)<\s*(\w+)[^>]*?\s(src|href|srcset|action|data|poster|background|ping|xlink:href)\s*=\s*["']?([^"'\s>]*)`)
		for _, m := range loads.FindAllStringSubmatch(page, -1) {
			plainLink := m[1] == "a" && m[2] == "href" && strings.HasPrefix(m[3], "https://github.com/lockproof/")
			if !plainLink && !strings.HasPrefix(m[3], "data:") {
				t.Errorf("%s: <%s %s=%q>", name, m[1], m[2], m[3])
			}
		}
		if m := regexp.MustCompile(`(?i)url\(|@import|<iframe|<object|<embed|<base`).FindString(page); m != "" {
			t.Errorf("%s: the page has %s", name, m)
		}
		if strings.Contains(page, "<script") {
			t.Errorf("%s: the page has a script", name)
		}
	}
}

func TestHTMLChartsHaveAltText(t *testing.T) {
	for _, name := range examples() {
		page := render(t, func(w io.Writer) error { return writeHTML(w, example(t, name), example(t, "acquire")) })
		all := regexp.MustCompile(`class="chart" id="([^"]+)" role="img" aria-label="[^"]+" aria-describedby="([^"]+)"`).FindAllStringSubmatch(page, -1)
		if len(all) < 4 {
			t.Errorf("%s: %d charts", name, len(all))
		}
		seen := map[string]bool{}
		for _, m := range all {
			if seen[m[1]] {
				t.Errorf("%s: two charts are called %s", name, m[1])
			}
			seen[m[1]] = true
			words := regexp.MustCompile(`<p id="` + m[2] + `">([^<]+)</p>`).FindStringSubmatch(page)
			if len(words) != 2 || len(words[1]) < 60 {
				t.Errorf("%s: chart %s is described as %q", name, m[1], words)
			}
		}
	}
}

// hostile returns a result with injection attempts in every string.
func hostile(t *testing.T) *result.Result {
	const evil = "</script><script>alert(1)</script>\x1b[31m\u202e\n\"'<img src=x onerror=alert(2)>\xff&{{.}}"
	r := example(t, "failover")
	r.Command, r.Commit, r.Advice = evil, evil, evil
	r.Notes = append(r.Notes, evil)
	r.Machine.CPU, r.Machine.OS = evil, evil
	for _, more := range []string{"acquire", "tune"} {
		r.Cells = append(r.Cells, example(t, more).Cells...)
	}
	for i := range r.Cells {
		c := &r.Cells[i]
		c.Name += evil
		c.Notes = []string{evil}
		c.Labels = append(c.Labels, result.Label{Key: evil, Value: "=1+1" + evil})
		c.Metrics = append(c.Metrics, result.Metric{Name: evil, Unit: evil, Value: 1, Low: 1, High: 2, Better: evil})
		for j := range c.Distributions {
			d := c.Distributions[j]
			d.Name += evil
			c.Distributions = append(c.Distributions, d)
		}
	}
	return r
}

func TestRenderEscapesUntrustedText(t *testing.T) {
	r := hostile(t)
	page := render(t, func(w io.Writer) error { return writeHTML(w, r) })
	for _, bad := range []string{"<script>alert", "<img src=x", "\x1b"} {
		if strings.Contains(page, bad) {
			t.Errorf("the page has %q", bad)
		}
	}
	if text := render(t, func(w io.Writer) error { return Terminal(w, r, 100) }); strings.ContainsAny(text, "\x1b\u202e") {
		t.Error("terminal output has an escape sequence or a bidirectional override")
	}
	for _, p := range svgChartsOf(r) {
		svg := render(t, func(w io.Writer) error { return writeSVG(w, r, p) })
		d := xml.NewDecoder(strings.NewReader(svg))
		for {
			token, err := d.Token()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				t.Fatalf("chart %s: %v", p, err)
			}
			if e, ok := token.(xml.StartElement); ok && (e.Name.Local == "script" || e.Name.Local == "img") {
				t.Errorf("chart %s has an element %s", p, e.Name.Local)
			}
		}
	}
}
