package report

import (
	"bytes"
	"encoding/json/v2"
	"encoding/xml"
	"errors"
	"html"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/subjects"
)

const lateRace = `# A late release removes the next holder's lock, because it deletes whatever it finds there.
version 1
ttl 1s
A acquire
hold A DEL as late
A start release
B acquire
deliver late
C try
`

// withRaces returns probes whose first finding has a race file, and whose second cannot have one.
func withRaces() *explore.Summary {
	s := probeSummary()
	s.Findings[0].Race, s.Findings[1].NoRace = lateRace, "playing it did not show the symptom again"
	return s
}

// save writes the folder of a section, and returns the section with it.
func save(t *testing.T, dir string, s Section) Section {
	t.Helper()
	var err error
	if s.Folder, err = WriteFolder(dir, s); err != nil || s.Folder.Missing != nil {
		t.Fatal(err, s.Folder.Missing)
	}
	return s
}

func readText(t *testing.T, elem ...string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(elem...))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func TestRaceFileIsTheReproductionInEveryFormat(t *testing.T) {
	t.Chdir(t.TempDir())
	s := save(t, "run", Section{Probes: withRaces()})
	var junit junitSuite
	var result struct {
		Findings []map[string]any `json:"findings"`
	}
	err := errors.Join(xml.Unmarshal([]byte(readText(t, "run", JUnitFile)), &junit), json.Unmarshal([]byte(readText(t, "run", SummaryFile)), &result))
	if err != nil {
		t.Fatal(err)
	}
	const replay = "locksim replay run/1/finding.race --subject 'exec:python3 mylock.py' --backend redis"
	for format, text := range map[string]string{
		"terminal": terminalText(t, TerminalOptions{}, s),
		"page":     html.UnescapeString(readText(t, "run", ReportFile)),
		"JUnit":    junit.Suites[0].Cases[0].Failure.Text + "\n" + junit.Suites[0].Cases[1].Failure.Text,
	} {
		if !inOrder(text, `hold A DEL as late\n`, regexp.QuoteMeta(replay)+`\W`, `no race file: playing it did not`, `locksim replay run/2 --allow-exec`) {
			t.Errorf("%s:\n%s", format, text)
		}
	}
	first, second := result.Findings[0], result.Findings[1]
	if first["race"] != lateRace || first["replay"] != replay || first["markdown"] != "run/1/finding.md" || second["no_race"] != s.Probes.Findings[1].NoRace {
		t.Errorf("JSON: %v\n%v", first, second)
	}
	if got := readText(t, "run", "1", RaceFile); got != lateRace || exists(filepath.Join("run", "2", RaceFile)) {
		t.Errorf("want a race file only for the first finding, got %q", got)
	}
	if text := terminalText(t, TerminalOptions{}, s); !inOrder(text, `to send: run/1/finding.md\n`, `\n      # A late .*\n      # .*there.\n`) {
		t.Errorf("want the file to send, and a wrapped comment:\n%s", text)
	}
}

func TestRaceCommandHasWhatTheFileLacks(t *testing.T) {
	s := lateRelease().Scenario
	s.Subject, s.OtherSubject, s.Backend, s.Seed, s.Probe.Strict = "natslock", "reference", "sim", 7, true
	s.Probe.Race, s.TTL = lateRace, 2*s.TTL
	const want = "locksim replay 'my race' --subject natslock --subject reference --ttl 2s --backend sim --strict --seed 7"
	if got := replayRaceLine("my race", s); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestGoTestShowsTheRaceFile(t *testing.T) {
	s := save(t, filepath.Join(t.TempDir(), "run"), Section{Probes: withRaces(), Rerun: func(*executor.Result) string { return "go test ." }})
	for _, text := range []string{terminalText(t, TerminalOptions{}, s), readText(t, s.Folder.Dir, "1", MarkdownFile)} {
		if !inOrder(text, "deliver late", `go test \.`) || strings.Contains(text, "locksim replay") {
			t.Errorf("want the file, and the command of the test:\n%s", text)
		}
	}
}

func TestReplayedRaceIsSavedButNotPrintedBack(t *testing.T) {
	r := lateRelease()
	r.Scenario.Probe.Race = lateRace
	if text := terminalText(t, TerminalOptions{}, Section{Result: r}); strings.Contains(text, RaceFile) {
		t.Errorf("the report names a file that was not saved:\n%s", text)
	}
	s := save(t, filepath.Join(t.TempDir(), "run"), Section{Result: r})
	if text := terminalText(t, TerminalOptions{Verbose: true}, s); strings.Contains(text, "deliver late") {
		t.Error(text)
	}
	for _, name := range []string{RaceFile, MarkdownFile, ReportFile, JUnitFile, SummaryFile} {
		if !strings.Contains(readText(t, s.Folder.Dir, name), "deliver late") {
			t.Errorf("%s lacks the race", name)
		}
	}
}

func TestMarkdownGolden(t *testing.T) {
	dir := t.TempDir()
	save(t, filepath.Join(dir, "probes"), Section{Probes: withRaces()})
	save(t, filepath.Join(dir, "seeds"), Section{Summary: campaign(violating())})
	golden(t, "race.md", []byte(readText(t, dir, "probes", "1", MarkdownFile)))
	golden(t, "seed.md", []byte(readText(t, dir, "seeds", MarkdownFile)))
	text := readText(t, dir, "probes", "2", MarkdownFile)
	_, file, _ := strings.Cut(text, "```json\n")
	file, _, _ = strings.Cut(file, "```")
	if _, err := scenario.Decode([]byte(file)); err != nil || !inOrder(text, "no race file", "locksim replay scenario.json --allow-exec") {
		t.Errorf("want a scenario to replay: %v\n%s", err, text)
	}
	if s := save(t, filepath.Join(dir, "ok"), Section{Result: passing()}); s.Folder.path(MarkdownFile) != "" {
		t.Error("a run without a finding has a file to send")
	}
}

func TestUnpublishedVersionIsNotOfferedForInstallation(t *testing.T) {
	for played, want := range map[string]string{
		"v0.2.0": "v0.2.0", "v0.0.0-20270102030405-0123456789ab": "v0.0.0-20270102030405-0123456789ab",
		"(devel) build 5c0ffee1": "latest", "v0.2.0+dirty build 5c0ffee1": "latest",
	} {
		r := violating()
		r.RecordedBy = played
		if got := (Section{}).recipe(&entry{Finding: finding.Finding{Run: r}}).Commands; !strings.Contains(got, "/locksim@"+want+"\n") {
			t.Errorf("%s: %s", played, got)
		}
	}
}

func TestSentFilesHaveNothingLocalOrSecret(t *testing.T) {
	home := filepath.Join(t.TempDir(), "Jane Doe")
	if err := os.MkdirAll(filepath.Join(home, "R&D plans"), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOME", home)
	t.Setenv("PGPASSWORD", "swordfish-1")
	script := filepath.Join(home, "R&D plans", "adapter.py")
	subject := "exec:python3 '" + script + "' --api-key swordfish-2 --url redis://u:swordfish-3@db --auth swordfish-1"
	spoil := func(r *executor.Result) *executor.Result {
		r.Scenario.Subject, r.Server = subject, "Redis 7.0 in "+home
		for i := range r.History {
			r.History[i].Detail = "open " + script + ": swordfish-2"
		}
		for i := range r.Requests {
			r.Requests[i].Text += strings.Repeat(" x", 25) + " /tmp/lockproof-none-4711/c0/held swordfish-2"
		}
		return r
	}
	probes, seed, shrunk, race, application := withRaces(), spoil(violating()), spoil(violating()), spoil(lateRelease()), spoil(lateRelease())
	probes.Scenario.Subject = subject
	for _, f := range probes.Findings {
		spoil(f.Run)
	}
	shrunk.Seeded = false
	race.Scenario.Probe.Race = "# See " + script + ", swordfish-1\n" + lateRace
	application.Scenario.Application = &subjects.Application{Command: []string{"python3", script}, Setup: "cd " + home}
	for name, c := range map[string]struct {
		Section
		folder string
	}{
		"race file": {Section{Probes: probes}, "1"}, "scenario": {Section{Probes: probes}, "2"}, "seed": {Section{Result: seed}, "."},
		"shrunk": {Section{Result: shrunk}, "."}, "race": {Section{Result: race}, "."}, "application": {Section{Result: application}, "."},
	} {
		s := save(t, filepath.Join(t.TempDir(), "my-runs"), c.Section)
		for _, file := range []string{MarkdownFile, ReportFile} {
			text := html.UnescapeString(readText(t, s.Folder.Dir, c.folder, file))
			if found := regexp.MustCompile(`.{0,40}(swordfish|Jane|Doe|plans|/tmp|4711|my-runs|<a href="[^#]).{0,40}`).FindString(text); found != "" {
				t.Errorf("%s, %s has %q", name, file, found)
			}
			for _, want := range []string{"./adapter.py", "locksim@v0.1.0", "2027-01-02", "declares"} {
				if !strings.Contains(text, want) {
					t.Errorf("%s, %s lacks %q", name, file, want)
				}
			}
		}
	}
}

func TestWithoutLocalPaths(t *testing.T) {
	t.Setenv("HOME", "/nowhere/me")
	const same = ""
	for text, want := range map[string]string{
		"exec:python3 /home/me/x/adapter.py":         "exec:python3 ./adapter.py",
		"exec:/home/me/venv/bin/python a.py":         "exec:python a.py",
		"java -cp /tmp/a/a.jar:/tmp/b/b.jar Main":    "java -cp ./a.jar:./b.jar Main",
		`File "/Users/me/a.py", line 3\n/tmp/x/y.`:   `File "./a.py", line 3\n./y.`,
		"at file:///home/me/a.mjs:3 -I/home/me/inc":  "at file://./a.mjs:3 -I./inc",
		"cd /home/me && ls /nowhere/me /nowhere/me/": "cd ~ && ls ~ ~",
		"put /locks/orders /home-loans/1 a/tmp/b":    same,
		"PUT /apis/coordination.k8s.io/v1/leases/a":  same,
		"http://home/me/x {dir}/tmp/x 2>/dev/null":   same,
		"release/2/delay-request, 1 / 2, /":          same,
	} {
		if want == same {
			want = text
		}
		if got := withoutLocalPaths(text); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestTextStaysTextInMarkdown(t *testing.T) {
	for text, want := range map[string]string{
		"A late release removes the next holder's lock (1.5s).": "A late release removes the next holder's lock (1.5s).",
		"ask @octocat, about c0#1 or GH-2 at www.example.com":   "ask `@octocat`, about `c0#1` or `GH-2` at `www.example.com`",
		"<img src=x> and [a](b) or *this* &amp; :smile:":        "`<img src=x>` and `[a](b)` or `*this* &amp; :smile`:",
		"a `b` c ``":    "a `` `b` `` c ``` `` ```",
		"1. one\n# two": "`1`. one `#` two",
		"--- $x$ \\":    "`--- $x$ \\`",
	} {
		if got := prose(text); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	r := lateRelease()
	r.Scenario.Probe.Race = lateRace + "# ````\n"
	r.Requests[3].Reply = "``` @octocat"
	text := string(render(t, func(b *bytes.Buffer) error { return writeMarkdown(b, Section{Result: r}) }))
	if !inOrder(text, "\n````text\n", "@octocat", "\n````\n", "\n`````text\n", "# ````\n`````\n") {
		t.Errorf("want fences that the texts cannot close:\n%s", text)
	}
}
