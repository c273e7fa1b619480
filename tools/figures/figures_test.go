package figures_test

import (
	"flag"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/tools/figures"
)

var update = flag.Bool("update", false, "write the figures into the documents")

const root = "../.."

func TestDocumentsMatchResults(t *testing.T) {
	documents, err := filepath.Glob(filepath.Join(root, "docs", "*", "*.md"))
	if err != nil {
		t.Fatal(err)
	}
	seen := 0
	for _, path := range append(documents, filepath.Join(root, "README.md"), filepath.Join(root, "results", "README.md"), filepath.Join(root, "results", "headline.md")) {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		seen += strings.Count(string(b), "<!-- /figure -->")
		now, err := figures.Update(os.DirFS(root), string(b))
		if err != nil {
			t.Errorf("%s:\n%v", path, err)
			continue
		}
		if *update {
			if err := os.WriteFile(path, []byte(now), 0o644); err != nil {
				t.Fatal(err)
			}
		} else if diff := cmp.Diff(string(b), now); diff != "" {
			t.Errorf("%s differs from its result files (-document +files); go test ./tools/figures -update writes them:\n%s", path, diff)
		}
	}
	if seen == 0 {
		t.Error("no document has a figure")
	}
}

const sample = `{"schema":"lockproof.bench/v1","kind":"compare","cells":[
	{"name":"nats/again","distributions":[{"count":7,"quantiles":[{"share":0.5,"value":858123}]}]},
	{"name":"with space","distributions":[{"count":7,"quantiles":[{"share":0.5,"value":1490000}]}]},
	{"name":"empty"}]}`

const twins = `{"schema":"lockproof.bench/v1","kind":"compare","cells":[{"name":"twin"},{"name":"twin"}]}`

func files() fstest.MapFS {
	return fstest.MapFS{"results/a.json": {Data: []byte(sample)}, "results/twins.json": {Data: []byte(twins)}}
}

func TestUpdateFigure(t *testing.T) {
	for cell, want := range map[string]string{"nats/again": "858 µs", "with space": "1.49 ms"} {
		open := "<!-- figure results/a.json " + cell + " -->"
		got, err := figures.Update(files(), "An acquire takes "+open+"9.99<!-- /figure --> of it.")
		if err != nil || got != "An acquire takes "+open+want+"<!-- /figure --> of it." {
			t.Errorf("%s: %q, %v; want %q", cell, got, err, want)
		}
	}
}

func TestUpdateErrors(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"<!-- figure results/b.json nats/again -->1<!-- /figure -->", "file does not exist"},
		{"<!-- figure results/a.json nats/other -->1<!-- /figure -->", "no cell nats/other"},
		{"<!-- figure results/twins.json twin -->1<!-- /figure -->", "duplicate cell name"},
		{"<!-- figure results/a.json empty -->1<!-- /figure -->", "no median"},
		{"<!-- figure results/a.json -->1<!-- /figure -->", "FILE CELL"},
		{"<!-- figure results/a.json nats/again -->1", "not closed"},
		{"1<!-- /figure -->", "closed without being opened"},
		{"<!-- table results pears -->\n<!-- /table -->", "DIR headline"},
	} {
		if _, err := figures.Update(files(), c.text); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.text, err, c.want)
		}
	}
}

// benchResult returns a result file with the given cells, each with a median of 1.5ms.
func benchResult(cells ...string) *fstest.MapFile {
	for i, c := range cells {
		cells[i] = `{"name":"` + strconv.Itoa(i) + `","distributions":[{"count":9,"quantiles":[{"share":0.5,"value":1500000}]}],` + c + `}`
	}
	return &fstest.MapFile{Data: []byte(`{"schema":"lockproof.bench/v1","kind":"compare","cells":[` + strings.Join(cells, ",") + `]}`)}
}

func TestUpdateHeadlineTable(t *testing.T) {
	root := fstest.MapFS{}
	for _, store := range []string{"nats", "dynamodb", "kubernetes"} {
		for _, fault := range []string{"none", "skew", "latency", "partition"} {
			dir := "r/" + store + "-" + fault
			root[dir+"/run.json"] = &fstest.MapFile{Data: []byte(`{"verdict":"ok"}`)}
			root[dir+"/acquire.json"] = benchResult(`"labels":[{"key":"latency","value":"20ms"}]`)
			root[dir+"/failover.json"] = benchResult(`"overlaps":0`)
		}
	}
	root["r/nats-skew/failover.json"] = benchResult(`"overlaps":1`)
	root["r/nats-none/run.json"].Data = []byte(`{"verdict":"unknown"}`)
	const want = "| NATS | none | unknown | 1.5ms | - | 1.5ms | - |\n| NATS | clock skew | violation | 1.5ms | - | 1.5ms | - |\n| NATS | latency 20ms | ok |"
	if got, err := figures.Update(root, "<!-- table r headline --><!-- /table -->"); err != nil || !strings.Contains(got, want) {
		t.Errorf("%s\nwant\n%s\n%v", got, want, err)
	}
}
