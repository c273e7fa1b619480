package report

import (
	"bytes"
	"regexp"
	"strings"
	"testing"
)

func matrixPageOf(t *testing.T, m *Matrix) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := m.HTML(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// row returns the text of a lock's first table row.
func row(t *testing.T, page, lock string) string {
	t.Helper()
	found := regexp.MustCompile(`<tr><th scope="row"><a href="#` + lock + `">.*?</tr>`).FindString(page)
	if found == "" {
		t.Fatalf("the page has no row for %s", lock)
	}
	return strings.Join(strings.Fields(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(found, " ")), " ")
}

func TestMatrixHTML(t *testing.T) {
	page := string(matrixPageOf(t, matrix()))
	for _, want := range []string{
		`<th scope="col">none</th><th scope="col">clock</th></tr>`, `<th scope="col">lost-write</th></tr>`,
		`<article id="reference">`, `<article id="natslock">`,
		`<a class="status violation" href="safety-matrix/natslock-none-mutual-exclusion.json">violation</a>`,
		`<code>locksim replay results/safety-matrix/natslock-none-mutual-exclusion.json</code>`,
	} {
		if !strings.Contains(page, want) {
			t.Errorf("not in the page: %s", want)
		}
	}
	for lock, want := range map[string]string{
		"reference": "reference ok 900 checks 70 takeovers unknown nothing happened",
		"natslock":  "natslock violation 3 of 9 seeds not checked",
	} {
		if got := row(t, page, lock); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestMatrixHTMLLoadsNothing(t *testing.T) {
	page := string(matrixPageOf(t, matrix()))
	for _, bad := range []string{"http://", "https://", "src=", "@import", "url(", "<script", "<iframe", "<object"} {
		if strings.Contains(page, bad) {
			t.Errorf("the page has %q", bad)
		}
	}
	for _, m := range regexp.MustCompile(`href="([^"]*)"`).FindAllStringSubmatch(page, -1) {
		id, within := strings.CutPrefix(m[1], "#")
		if within && !strings.Contains(page, `id="`+id+`"`) {
			t.Errorf("dangling link %s", m[1])
		}
		if !within && m[1] != "data:," && !strings.HasPrefix(m[1], MatrixFolder+"/") {
			t.Errorf("a link to %s", m[1])
		}
	}
}
