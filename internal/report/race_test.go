package report

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore/races"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func simulatedRace(t *testing.T, r races.Race) Section {
	t.Helper()
	result, err := r.Play(t.Context(), scenario.BackendSim)
	if err != nil {
		t.Fatal(err)
	}
	return Section{Race: result}
}

// inOrder reports whether text has a match for each pattern, one after another.
func inOrder(text string, patterns ...string) bool {
	return regexp.MustCompile(strings.Join(patterns, `(?s:.*)`)).MatchString(text)
}

// A model has many races with the same symptom, so only the story shows that the script gives the one that it names.
func TestRaceStories(t *testing.T) {
	stories := map[string][]string{
		"nats-get-put": {
			`A late acquire takes a lock .*\n +0.001s  c0  Get lock -> not found`, `c1  Get lock -> not found`, `c1  Put .*acquired`, `c0  Put`, `acquired`,
			`\nOK  the corrected protocol`, `c0  Get lock -> not found`, `c1  Get lock -> not found`, `c0  CompareAndSwap .* -> conflict\n.*\n   The write`,
		},
		"natslock-unanswered-put": {`c0  Put .*not delivered`, `c1  Put .*acquired`, `c0  acquired`},
		"natslock-expired-record": {`c0  fault: is paused`, `c1  Get lock -> not found`, `c1  Put .*acquired`, `c0  renewed`},
		"natslock-late-release": {
			`c1  Put .*acquired`, `c0  Remove lock -> done +.arrives`, `c2  Put .*acquired`,
			`\nOK  the corrected protocol`, `c1  CompareAndSwap`, `c0  Delete .* -> conflict`,
		},
		"doclock-old-release":          {`c0  fault: is paused`, `c1  CompareAndSwap`, `c0  Remove lock -> done`, `c2  Put`},
		"doclock-blind-write":          {`c0  Get lock -> not found`, `c1  Get lock -> not found`, `c1  Put`, `c0  Put`},
		"doclock-clock-ahead":          {`c1  Put`, `c0  fault: .* ahead`, `c0  CompareAndSwap`},
		"doclock-same-id":              {`c0  Put .*actor:0`, `c1  Get .*actor:0}\s+.acquired`},
		"dynamolock-suspend":           {`c0  fault: is suspended`, `c1  PutIf`, `c0  wakes up`},
		"lockgate-clock-ahead":         {`c1  CompareAndSwap`, `c0  fault: .* ahead`, `c0  CompareAndSwap`},
		"lockgate-cut-off":             {`c0  fault: is cut off`, `c1  CompareAndSwap`, `c0  can reach the server again`, `c0  is told`},
		"lockgate-reader-joins-writer": {`released shared`, `shared:true .*acquired \(`, `acquired shared`},
	}
	for _, race := range races.All() {
		t.Run(race.Name, func(t *testing.T) {
			t.Parallel()
			text := terminalText(t, TerminalOptions{}, simulatedRace(t, race))
			head := []string{`\AVIOLATION  the known race ` + race.Name, `This is our model of `}
			if story := stories[race.Name]; story == nil || !inOrder(text, append(head, story...)...) || inOrder(text, `.{81}`) {
				t.Errorf("want %q in 80 columns, got:\n%s", story, text)
			}
		})
	}
}

func TestRacePageShowsTheCorrection(t *testing.T) {
	race, _ := races.Find("nats-get-put")
	dir := filepath.Join(t.TempDir(), "race")
	if _, err := WriteFolder(dir, simulatedRace(t, race)); err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(filepath.Join(dir, ReportFile))
	if err != nil {
		t.Fatal(err)
	}
	if !inOrder(string(page), `<header class="violation">`, `our model of natslock`, `two holders`,
		`<header class="ok">`, `with our correction`, `conflict`, `natslock-corrected`) {
		t.Errorf("the page lacks the race or its correction:\n%s", page)
	}
	if r, err := ReadFolder(filepath.Join(dir, correctedFolder)); err != nil || r.Model != race.Correction.Subject.Model {
		t.Errorf("the record of the correction does not name its model: %v", err)
	}
}

func TestRaceSaysOnlyWhatHappened(t *testing.T) {
	race, _ := races.Find("nats-get-put")
	race.Subject, race.Correction.Subject = race.Correction.Subject, race.Subject
	s := simulatedRace(t, race)
	text := terminalText(t, TerminalOptions{}, s)
	if Worst(s) != verdict.Unknown || !inOrder(text, `the race did not occur`, `VIOLATION  the corrected protocol`) || inOrder(text, `store refuses`) {
		t.Errorf("the model passed and its correction failed, but the report says:\n%s", text)
	}
}
