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

const sample = `{"cells":[{"name":"nats/again","metrics":[
	{"name":"acquire/CAS","value":1.2345,"low":1.21,"high":1.256},{"name":"grants","value":12345.4}],
	"distributions":[{"name":"hand-off","count":7,"quantiles":[{"share":0.5,"value":858123},{"share":0.99,"value":2000000,"low":1000000,"high":3000000}]}]},
	{"name":"twin"},{"name":"twin"}],"share":0.973}`

func files() fstest.MapFS { return fstest.MapFS{"results/a.json": {Data: []byte(sample)}} }

func TestUpdateFigure(t *testing.T) {
	for directive, want := range map[string]string{
		"cells[nats/again].metrics[acquire/CAS] number":                      "1.23 [1.21, 1.26]",
		"cells[nats/again].metrics[acquire/CAS].value number":                "1.23",
		"cells[0].metrics[grants] number":                                    "12,345",
		"cells[nats/again].distributions[hand-off].quantiles[0.5] time":      "858 µs",
		"cells[nats/again].distributions[hand-off].quantiles[0.99] time":     "2 ms [1 ms, 3 ms]",
		"cells[nats/again].distributions[hand-off].quantiles[0.99].low time": "1 ms",
	} {
		open := "<!-- figure results/a.json " + directive + " -->"
		got, err := figures.Update(files(), "An acquire is "+open+"9.99<!-- /figure --> of it.")
		if err != nil || got != "An acquire is "+open+want+"<!-- /figure --> of it." {
			t.Errorf("%s: %q, %v; want %q", directive, got, err, want)
		}
	}
}

func TestUpdateErrors(t *testing.T) {
	for text, want := range map[string]string{
		"<!-- figure results/b.json share number -->1<!-- /figure -->":                  "file does not exist",
		"<!-- figure results/a.json shares number -->1<!-- /figure -->":                 `no field "shares"`,
		"<!-- figure results/a.json cells[nats/other].name number -->1<!-- /figure -->": "0 elements are [nats/other]",
		"<!-- figure results/a.json cells[twin].name number -->1<!-- /figure -->":       "2 elements are [twin]",
		"<!-- figure results/a.json cells[9].name number -->1<!-- /figure -->":          "0 elements are [9]",
		"<!-- figure results/a.json share.value number -->1<!-- /figure -->":            `no field "value"`,
		"<!-- figure results/a.json cells number -->1<!-- /figure -->":                  "neither a number",
		"<!-- figure results/a.json share hours -->1<!-- /figure -->":                   `no format "hours"`,
		"<!-- figure results/a.json -->1<!-- /figure -->":                               "FILE PATH FORMAT",
		"<!-- figure results/a.json share number -->1":                                  "not closed",
		"1<!-- /figure -->": "closed without being opened",
		"<!-- table results/a.json pears -->\n<!-- /table -->":                  "DIR peers",
		"<!-- measured -->\nan acquire takes 1.23 requests\n<!-- /measured -->": `"1.23" has no comment`,
		"<!-- measured -->\na hand-off takes 15 ms\n<!-- /measured -->":         "has no comment",
		"<!-- measured -->\n12,000 hand-offs\n<!-- /measured -->":               "has no comment",
	} {
		if _, err := figures.Update(files(), text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

func TestUpdateIgnoresUnmeasuredText(t *testing.T) {
	const text = "3.5 ms here\n<!-- measured -->\nwith `--ttl 2.5s` and 8 clients, " +
		"[there](a/1.25/b):\n```\n<!-- figure FILE PATH FORMAT --> 2.5 ms\n```\n<!-- figure results/a.json share number -->0.973<!-- /figure --> x\n<!-- /measured -->\n"
	if got, err := figures.Update(files(), text); err != nil || got != text {
		t.Errorf("%q, %v", got, err)
	}
}

// benchResult returns a result file with the given cells, each with a median of 1.5ms.
func benchResult(cells ...string) *fstest.MapFile {
	for i, c := range cells {
		cells[i] = `{"name":"` + strconv.Itoa(i) + `","distributions":[{"count":9,"quantiles":[{"share":0.5,"value":1500000}]}],` + c + `}`
	}
	return &fstest.MapFile{Data: []byte(`{"schema":"lockproof.bench/v1","kind":"compare","cells":[` + strings.Join(cells, ",") + `]}`)}
}

func TestUpdatePeersTable(t *testing.T) {
	labels := func(subject, name string) string {
		return `"labels":[{"key":"subject","value":"` + subject + `"},{"key":"case","value":"` + name + `"}]`
	}
	root := fstest.MapFS{"r/peers-etcd/result.json": benchResult(
		labels("reference", "burst"), labels("quick", "burst")+`,"remark":"faster"`, labels("quick", "failover")+`,"overlaps":3`)}
	const want = "| etcd | reference | - | - | 1.5ms | - |\n| etcd | quick | - | - | **1.5ms** | 1.5ms, two holders |\n"
	if got, err := figures.Update(root, "<!-- table r peers --><!-- /table -->"); err != nil || !strings.Contains(got, want) {
		t.Errorf("%s\nwant\n%s\n%v", got, want, err)
	}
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
