package main

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/linearizability"
)

// The recorder that docs/histories.md shows is run as it stands there.
func TestAHistoryFromPythonIsJudged(t *testing.T) {
	slow.Test(t)
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("needs python3")
	}
	example, err := filepath.Abs("../../examples/python/example.py")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	for _, c := range []struct {
		name string
		args []string
		want int
	}{{"good.jsonl", nil, exitOK}, {"broken.jsonl", []string{"--broken"}, exitViolation}} {
		cmd := exec.CommandContext(t.Context(), python, append([]string{example}, c.args...)...)
		var stderr bytes.Buffer
		cmd.Stderr = &stderr
		history, err := cmd.Output()
		if err != nil {
			t.Fatalf("%v\n%s", err, stderr.String())
		}
		write(t, c.name, string(history))
		if code, stdout, stderr := locksim("check", c.name, "--html", "report.html"); code != c.want {
			t.Errorf("%s: exit code %d\n%s%s", c.name, code, stdout, stderr)
		}
		page, err := os.ReadFile("report.html")
		if err != nil {
			t.Fatal(err)
		}
		for _, not := range []string{"unknown backend", "seed", "Faults", "Scenario"} {
			if visible := strings.Split(string(page), "<script>")[0]; strings.Contains(strings.Split(visible, "</style>")[1], not) {
				t.Errorf("%s: the page of a history that nobody has a scenario of speaks of %q", c.name, not)
			}
		}
		if !bytes.Contains(page, []byte("<svg")) {
			t.Errorf("%s: the page has no picture", c.name)
		}
	}
}

func packed(t *testing.T, content string) string {
	t.Helper()
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	if _, err := z.Write([]byte(content)); err != nil {
		t.Fatal(err)
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// lateTakeover is granted twice, 11 s apart, without a release.
const lateTakeover = `{:type :invoke, :f :acquire, :process 0, :time 1000000000}
{:type :ok, :f :acquire, :process 0, :time 1000000001}
{:type :invoke, :f :acquire, :process 1, :time 12000000000}
{:type :ok, :f :acquire, :process 1, :time 12000000001}
`

func TestHistoriesAreReadInEachOfTheirForms(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "history.edn", lateTakeover)
	write(t, "history.edn.gz", packed(t, lateTakeover))
	write(t, "cut.edn.gz", packed(t, lateTakeover)[:60])
	ours := `{"schema":"lockproof.history/v1"}` + "\n" + `{"at":1,"client":0,"process":0,"op":"acquire","phase":"invoke","lock":"a"}` + "\n"
	write(t, "ours.jsonl.gz", packed(t, ours))
	for _, c := range []struct {
		args []string
		code int
		says string
	}{
		{[]string{"history.edn"}, exitViolation, "mutual-exclusion"},
		{[]string{"history.edn.gz"}, exitViolation, "lock-linearizability"},
		{[]string{"history.edn", "--set", "promises.shortest_lease=10s"}, exitViolation, "mutual-exclusion"},
		{[]string{"ours.jsonl.gz"}, exitUnknown, "proves nothing"},
		{[]string{"cut.edn.gz"}, exitCannotRun, "cut.edn.gz"},
		{[]string{"history.edn", "--set", "ttl"}, exitCannotRun, "NAME=VALUE"},
		{[]string{"history.edn", "--set", "ttl=soon"}, exitCannotRun, "--set ttl=soon"},
		{[]string{"history.edn", "--set", "promises.all=true"}, exitCannotRun, `unknown field "all"`},
		{[]string{"history.edn", "--html", "-", "--json", "-"}, exitCannotRun, "--json and --html cannot both"},
		{[]string{"history.edn", "--html", "no/such/folder/x.html"}, exitCannotRun, "--html"},
	} {
		code, stdout, stderr := locksim(append([]string{"check"}, c.args...)...)
		if code != c.code || !strings.Contains(stdout+stderr, c.says) {
			t.Errorf("%v: exit code %d, want %d and %q\n%s%s", c.args, code, c.code, c.says, stdout, stderr)
		}
	}
}

// A history of which only the beginning is read at once is judged like any other.
func TestALongHistoryIsJudgedWhileItIsRead(t *testing.T) {
	t.Chdir(t.TempDir())
	good := `{"schema":"lockproof.history/v1","ttl":"10s"}` + "\n"
	for grant := 1; grant <= 200; grant++ {
		for i, event := range []string{
			`"op":"acquire","phase":"invoke"`, `"op":"acquire","phase":"ok","grant":%d`, `"op":"release","phase":"invoke","grant":%d`, `"op":"release","phase":"ok","grant":%d`,
		} {
			event = strings.ReplaceAll(event, "%d", strconv.Itoa(grant))
			good += fmt.Sprintf(`{"at":%d,"client":%d,"process":%d,"lock":"a",%s}`+"\n", grant*1000+i, grant%3, grant%3, event)
		}
	}
	// The lock is refused once before the last release, or nothing would be checked.
	const lastRelease = `{"at":200002,`
	good = strings.Replace(good, lastRelease, `{"at":200001,"client":3,"process":3,"lock":"a","op":"acquire","phase":"invoke"}`+"\n"+
		`{"at":200002,"client":3,"process":3,"lock":"a","op":"acquire","phase":"fail"}`+"\n"+lastRelease, 1)
	second := `{"at":900000,"client":0,"process":0,"lock":"a","op":"acquire","phase":"invoke"}` + "\n" +
		`{"at":900001,"client":0,"process":0,"lock":"a","op":"acquire","phase":"ok","grant":201}` + "\n"
	both := second + strings.NewReplacer(`:0,"process":0`, `:1,"process":1`, "90000", "90001", "201", "202").Replace(second) +
		`{"at":900020,"client":1,"process":1,"lock":"a","op":"release","phase":"invoke","grant":202}` + "\n"
	for _, c := range []struct {
		name, content string
		want          linearizability.Status
		says          string
	}{
		{"good.jsonl", good, linearizability.OK, ""},
		{"good.jsonl.gz", packed(t, good), linearizability.OK, ""},
		{"broken.jsonl", good + both, linearizability.Violation, ""},
		{"cut.jsonl", good[:len(good)-9], 0, "cut.jsonl: history line 803: truncated"},
		{"cut.jsonl.gz", packed(t, good)[:900], 0, "cut.jsonl.gz: history line"},
		{"events.jsonl", strings.Replace(good, `"ttl"`, `"events":900,"ttl"`, 1), 0, "announces 900 events"},
		{"malformed.jsonl", good + strings.Replace(second, "201", "200", 1), 0, "malformed.jsonl: line 805"},
	} {
		write(t, c.name, c.content)
		part, err := checkHistory(t.Context(), c.name, []string{"promises.tokens=false"}, 10)
		if c.says != "" {
			if err == nil || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%s: %v, want %q", c.name, err, c.says)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		if got := part.Result; got.Verdict.Verdict != c.want || got.Coverage.Grants < 200 || (len(got.History) > 0) != (c.want == linearizability.Violation) {
			t.Errorf("%s: %v, %d grants, %d events to show", c.name, got.Verdict.Verdict, got.Coverage.Grants, len(got.History))
		}
	}
}
