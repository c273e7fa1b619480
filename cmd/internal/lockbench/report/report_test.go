package report

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/perf/benchfmt"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// timed returns a cell with n samples from 1ms to n ms, and labels given as key, value, key, value.
func timed(n int, labels ...string) result.Cell {
	c := result.Cell{Name: strings.Join(labels, "/")}
	for pair := range slices.Chunk(labels, 2) {
		c.Labels = append(c.Labels, result.Label{Key: pair[0], Value: pair[1]})
	}
	var samples []time.Duration
	for i := range n {
		samples = append(samples, time.Duration(i+1)*time.Millisecond)
	}
	c.AddDistribution(result.NewDistribution("acquire", samples))
	c.Metrics = []result.Metric{{Name: result.MedianName, Unit: "ns", Value: 2e6, Better: result.LowerIsBetter, Samples: []float64{1e6, 2e6, 3e6}}}
	return c
}

func setting(ttl time.Duration, remark string) result.Cell {
	c := timed(0, "ttl", ttl.String(), "renew", (ttl / 4).String())
	c.Remark, c.Metrics = remark, []result.Metric{
		{Name: result.FailsOverName, Unit: "ns", Value: float64(ttl + ttl/10)},
		{Name: result.SlowestName, Unit: "ns", Value: float64(ttl)},
		{Name: result.OutageName(fault.Partition), Unit: "ns", Value: float64(ttl / 2), Overlaps: map[bool]int{true: 1}[remark != ""]},
		{Name: result.SkewToleratedName, Unit: "ns", Value: float64(4 * ttl)},
	}
	return c
}

// example returns a made-up result.
func example(t *testing.T, name string) *result.Result {
	r := &result.Result{Schema: result.Schema, Kind: result.Acquire, Answer: "The answer.", Subject: "mylock", Server: "a server", Notes: []string{"A note."}}
	switch name {
	case "acquire":
		broken := timed(10, "case", "burst", "ttl", "2s")
		broken.Overlaps = 3
		r.Cells = []result.Cell{timed(400, "case", "uncontended", "ttl", "2s"), timed(3, "case", "reacquire", "ttl", "2s"), broken}
	case "failover":
		r.Kind = result.Failover
		r.Cells = []result.Cell{timed(400, "failure", "crash", "latency", "0s"), timed(800, "failure", "crash", "latency", "50ms")}
	case "tune":
		r.Kind, r.Needs = result.Tune, result.Needs{MaxFailover: 15 * time.Second}
		r.Settings = []string{"--ttl 12s", "TTL: 12s"}
		r.Cells = []result.Cell{setting(2*time.Second, ""), setting(12*time.Second, result.Advised), setting(20*time.Second, "")}
	case "large":
		for i := range 100 {
			d := (time.Duration(i+1) * 111 * time.Millisecond).String()
			r.Cells = append(r.Cells, timed(400, "case", "uncontended", "latency", d, "jitter", d, "partition", d, "skew", d))
			r.Notes = append(r.Notes, "Note "+d)
		}
		r.Cells[99].Overlaps = 1
	case "empty":
	default:
		t.Fatal("no example " + name)
	}
	return r
}

func terminal(t *testing.T, r *result.Result, verbose bool) string {
	t.Helper()
	var b strings.Builder
	if err := Terminal(&b, r, verbose); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// files returns the contents of the files of r.
func files(t *testing.T, r *result.Result) map[string]string {
	t.Helper()
	dir, all := t.TempDir(), map[string]string{}
	if err := WriteViews(dir, r); err != nil {
		t.Fatal(err)
	}
	for _, name := range namesIn(t, dir) {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		all[name] = string(b)
	}
	return all
}

func TestTerminal(t *testing.T) {
	for name, want := range map[string]string{
		"acquire": `The answer.

mylock on a server; ttl 2s

case         samples    p50    p99  slowest
uncontended      400  200ms  396ms    400ms
reacquire          3      -      -      3ms
burst             10    5ms      -     10ms  TWO HOLDERS

A p50 needs 6 samples, and a p99 needs 368.
A note.
`,
		"tune": `The answer.

--ttl 12s
TTL: 12s

mylock on a server

ttl  renew  failover  partition  skew
2s   500ms        2s         1s   >8s
12s  3s          12s        *6s  >48s  advised
20s  5s          20s        10s  >80s
`,
	} {
		if got := terminal(t, example(t, name), false); !strings.HasPrefix(got, want) {
			t.Errorf("%s (-want +got):\n%s", name, cmp.Diff(want, got))
		}
	}
}

func TestPeersShowsCostsBesideTheLongestRemarks(t *testing.T) {
	r := example(t, "empty")
	r.Kind = result.Peers
	for _, name := range []string{"reference/fair", "etcd-mutex", "unseen"} {
		r.Cells = append(r.Cells, timed(200, "case", "uncontended", "subject", name))
	}
	r.Cells[0].Metrics = []result.Metric{{Name: result.RoundTripsName, Value: 2}, {Name: result.RequestsPerGrantName, Value: 4.25}}
	r.Cells[1].Metrics, r.Cells[1].Remark = []result.Metric{{Name: result.ReferenceRatioName, Value: 0.531}}, result.Noisy
	r.Cells[2].Overloaded, r.Cells[2].Remark = true, result.NotCompared
	const want = `
case         subject           p50  ratio  trips  reqs
uncontended  reference/fair  100ms      -      2  4.25
uncontended  etcd-mutex      100ms  0.531      -     -  too noisy to compare
uncontended  unseen          100ms      -      -     -  overloaded
`
	if got := terminal(t, r, false); !strings.Contains(got, want) {
		t.Errorf("got:\n%s\nwant:%s", got, want)
	}
	if page := files(t, r)[HTMLFile]; !strings.Contains(page, ">4.25</td>") || !strings.Contains(page, "<li>trips: ") {
		t.Error(page)
	}
}

func TestTerminalFitsOneScreen(t *testing.T) {
	r := example(t, "large")
	text := terminal(t, r, false)
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	if len(lines) > screenHeight || slices.ContainsFunc(lines, func(s string) bool { return humanize.Columns(s) > 80 }) {
		t.Errorf("too large:\n%s", text)
	}
	if !strings.Contains(text, "TWO HOLDERS") || !strings.Contains(text, "--verbose") {
		t.Errorf("the violation or the hint is missing:\n%s", text)
	}
	if n := strings.Count(terminal(t, r, true), "uncontended"); n != len(r.Cells) {
		t.Errorf("verbose shows %d rows of %d", n, len(r.Cells))
	}
}

func TestPageHasAnswerAndOneChart(t *testing.T) {
	for name, want := range map[string]string{"acquire": "uncontended", "failover": "latency", "tune": "advised: ttl 12s", "large": "uncontended"} {
		all := files(t, example(t, name))
		page := all[HTMLFile]
		if strings.Count(page, "<svg") != 1 || !strings.Contains(strings.Split(page, "<svg")[0], "<h1>The answer.</h1>") || !strings.Contains(all[chartFile], want) {
			t.Errorf("%s:\n%s", name, page)
		}
		if loads := regexp.MustCompile(`<script|src=|url\(|href="[^d]`).FindString(page); loads != "" {
			t.Errorf("%s: the page is not self-contained: %s", name, loads)
		}
	}
}

func TestUntrustedTextIsEscaped(t *testing.T) {
	const evil = "=<script>\x1b[2J&\n"
	for _, name := range []string{"acquire", "failover", "tune"} {
		r := example(t, name)
		r.Answer, r.Subject, r.Server, r.Command, r.Notes[0] = evil, evil, evil, evil, evil
		r.Settings = []string{evil}
		for i := range r.Cells {
			c := &r.Cells[i]
			c.Name, c.Remark, c.Labels[0].Value = evil+strconv.Itoa(i), evil, c.Labels[0].Value+map[bool]string{true: evil}[name != "tune"]
			c.Labels = append(c.Labels, result.Label{Key: evil, Value: evil})
		}
		all := files(t, r)
		if strings.Contains(all[HTMLFile], "<script") || strings.Contains(all[textFile]+all[benchFile], "\x1b") {
			t.Errorf("%s: %q", name, all)
		}
		for d := xml.NewDecoder(strings.NewReader(all[chartFile])); ; {
			if _, err := d.Token(); err != nil {
				if !errors.Is(err, io.EOF) || all[chartFile] == "" {
					t.Errorf("%s: the chart: %v", name, err)
				}
				break
			}
		}
	}
}

func TestOddValuesAreRendered(t *testing.T) {
	for _, v := range []float64{0, -1, 1e300, math.MaxInt64 / 2} {
		for _, name := range []string{"acquire", "failover", "tune"} {
			r := example(t, name)
			for _, c := range r.Cells {
				c.Metrics[0].Value = v
				for _, d := range c.Distributions {
					for i := range d.Quantiles {
						d.Quantiles[i].Value = int64(min(v, math.MaxInt64/2))
					}
				}
			}
			if page := files(t, r)[HTMLFile]; strings.Contains(page, "NaN") {
				t.Errorf("%s with %v: %s", name, v, page)
			}
		}
	}
}

func TestBenchfmtHasOneLinePerRound(t *testing.T) {
	reader := benchfmt.NewReader(strings.NewReader(files(t, example(t, "failover"))[benchFile]), benchFile)
	var got []string
	for reader.Scan() {
		switch one := reader.Result().(type) {
		case *benchfmt.Result:
			round, _ := one.Value("p50-sec")
			_, whole := one.Value("acquire-p99-sec")
			got = append(got, fmt.Sprint(math.Round(round*1e3), whole))
		case *benchfmt.SyntaxError:
			t.Error(one)
		}
	}
	if diff := cmp.Diff([]string{"1 true", "2 false", "3 false", "1 true", "2 false", "3 false"}, got); diff != "" {
		t.Error(diff)
	}
	if reader.Units().GetBetter("p50-sec") != -1 {
		t.Error("benchstat does not know that less time is better")
	}
}

func TestChartIsWithinItsBounds(t *testing.T) {
	for _, name := range []string{"acquire", "failover", "tune", "large"} {
		svg := files(t, example(t, name))[chartFile]
		var height float64
		_, size, _ := strings.Cut(svg, `viewBox="0 0 360 `)
		if _, err := fmt.Sscanf(size, `%f"`, &height); err != nil || !strings.Contains(svg, "<circle") {
			t.Fatalf("%s: %v\n%s", name, err, svg)
		}
		for _, m := range regexp.MustCompile(`x="([^"]*)" c?y="([^"]*)"`).FindAllStringSubmatch(svg, -1) {
			x, _ := strconv.ParseFloat(m[1], 64)
			y, _ := strconv.ParseFloat(m[2], 64)
			if !(0 < x && x < chartWidth && 0 < y && y < height) {
				t.Errorf("%s: %s is outside", name, m[0])
			}
		}
	}
}

func TestWideTuneTableKeepsTheCost(t *testing.T) {
	r := example(t, "tune")
	c := &r.Cells[1]
	c.Remark, c.Overloaded = result.Nearest, true
	c.Metrics = append(c.Metrics, result.Metric{Name: result.RequestRateName, Unit: "1/h", Value: 28000})
	for _, e := range []fault.Effect{fault.Hold, fault.Disconnect, fault.Pause} {
		c.Metrics = append(c.Metrics, result.Metric{Name: result.OutageName(e), Unit: "ns", Value: 1.26e9})
	}
	if text := terminal(t, r, false); !strings.Contains(text, "28,000") || slices.ContainsFunc(strings.Split(text, "\n"), tooWide) {
		t.Error(text)
	}
}

func TestPeersChartTellsSubjectsApart(t *testing.T) {
	r := example(t, "empty")
	r.Kind, r.Rounds, r.Confidence = result.Peers, 2, 0.95
	for _, name := range []string{"exec:python3 ad/old.py", "exec:python3 ad/new.py"} {
		r.Cells = append(r.Cells, timed(10, "case", "uncontended", "subject", name))
	}
	r.Cells[1].Metrics[0].Change = result.Change{Ratio: 1.2}
	all := files(t, r)
	for _, want := range []string{">A = exec:python3 ad/old.py<", ">B = exec:python3 ad/new.py<", ">uncontended, B<"} {
		if !strings.Contains(all[chartFile], want) {
			t.Errorf("no %s in\n%s", want, all[chartFile])
		}
	}
	if strings.Contains(all[textFile], "interval") {
		t.Errorf("two rounds give no interval:\n%s", all[textFile])
	}
}
