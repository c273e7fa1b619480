package report

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/subjects/models"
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

func TestMatrixRemovesStaleScenarios(t *testing.T) {
	dir := t.TempDir()
	folder := filepath.Join(dir, MatrixFolder)
	if err := os.Mkdir(folder, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"older.json", "notes.txt"} {
		if err := os.WriteFile(filepath.Join(folder, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := matrix().WriteScenarios(dir); err != nil {
		t.Fatal(err)
	}
	var names []string
	files, err := os.ReadDir(folder)
	for _, f := range files {
		names = append(names, f.Name())
	}
	if got := strings.Join(names, " "); err != nil || got != "natslock-none-mutual-exclusion.json notes.txt reference-lost-write-mutual-exclusion.json" {
		t.Errorf("%s, %v", got, err)
	}
	text, err := os.ReadFile(filepath.Join(folder, names[0]))
	if err != nil {
		t.Fatal(err)
	}
	if s, err := harness.DecodeScenario(text); err != nil || s.Subject != models.NATSLock().Name || s.Clients != 2 {
		t.Errorf("%s with %d clients, %v", s.Subject, s.Clients, err)
	}
}
