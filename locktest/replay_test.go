package locktest_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/subjects/models"
	"github.com/lockproof/lockproof/locktest"
	"github.com/lockproof/lockproof/locktest/subject"
)

const lateRelease = "testdata/late-release.race"

// raceVariable has the text that the child "race: of a finding" plays.
const raceVariable = "LOCKPROOF_LOCKTEST_RACE"

// badRaces has files that must fail a correct lock, and what the output must say.
var badRaces = map[string]struct{ text, want string }{
	"mistake":     {"A acquire\n\nB acqire\n", `x.race:3: "B acqire" unknown call "acqire" (did you mean "acquire"?)`},
	"empty":       {"# nothing\n", "x.race: no client asks for the lock"},
	"huge":        {strings.Repeat("A try\n", 20000), "x.race is larger than 65536 bytes"},
	"unreached":   {"A start acquire\nhold A Nonsense\n", "line 2 (hold A Nonsense) was never reached"},
	"expectation": {"\ufeffA acquire\r\nB try -> granted\r\n", "line 2 (B try -> granted) gives refused"},
}

// searchOptions has each option that a race cannot use.
var searchOptions = map[string]locktest.Option{
	"Seeds": locktest.Seeds(1), "Budget": locktest.Budget(time.Second), "Faults": locktest.Faults("all"),
	"Baseline": locktest.Baseline("known.txt"), "FailFast": locktest.FailFast(), "Clients": locktest.Clients(2),
	"Locks": locktest.Locks(2), "Duration": locktest.Duration(time.Second), "Liveness": locktest.Liveness(3),
	"Turns": locktest.Turns(time.Second, 0), "Workload": locktest.Workload("try", "0%"),
	"Plan": locktest.Plan(fault.Plan{{Effect: fault.Partition, Duration: time.Second}}),
}

func init() {
	for name, race := range badRaces {
		children["race: "+name] = func(t *testing.T) { locktest.Replay(t, myLock, writeRace(t, race.text)) }
	}
	children["race: options"] = func(t *testing.T) {
		for name, option := range searchOptions {
			t.Run(name, func(t *testing.T) { locktest.Replay(t, myLock, lateRelease, option) })
		}
	}
	children["race: broken lock"] = func(t *testing.T) { locktest.Replay(t, models.NATSLock().Spec, lateRelease) }
	children["race: of a finding"] = func(t *testing.T) {
		locktest.Replay(t, models.NATSLock().Spec, writeRace(t, os.Getenv(raceVariable)))
	}
	children["race: no file"] = func(t *testing.T) { locktest.Replay(t, myLock, "testdata/missing.race") }
	children["race: no server"] = func(t *testing.T) { runLiveChild(t, "library-race") }
	children["endless race"] = func(t *testing.T) {
		locktest.Replay(t, myLock, writeRace(t, "A acquire\nsleep 1h\n"), locktest.On("memory"))
	}
}

func writeRace(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "x.race")
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// wantWords checks that out has each of the texts, wherever its lines are broken.
func wantWords(t *testing.T, out string, texts ...string) {
	t.Helper()
	for _, want := range texts {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
			t.Errorf("%q is missing:\n%s", want, out)
		}
	}
}

func TestReplayExample(t *testing.T) { testLateRelease(t) }

func TestReplayFails(t *testing.T) {
	t.Parallel()
	wantWords(t, child(t, "race: broken lock"), "VIOLATION", "race late-release", "[acquired", "-run '^TestChild$' ")
	wantWords(t, child(t, "race: no file"), "testdata/missing.race")
	wantWords(t, child(t, "race: no server"), "needs a real server")
	for name, race := range badRaces {
		wantWords(t, child(t, "race: "+name), race.want)
	}
	out := child(t, "race: options")
	for name := range searchOptions {
		wantWords(t, out, name+" does not apply to a race")
	}
}

func TestFindingCanBeKept(t *testing.T) {
	out := child(t, "fail fast")
	_, rest, _ := strings.Cut(out, " finding.race:\n")
	race, _, found := strings.Cut(rest, `keep: locktest.Replay(t, spec, "testdata/finding.race")`)
	if !found {
		t.Fatalf("no race with its call:\n%s", out)
	}
	t.Setenv(raceVariable, race)
	wantWords(t, child(t, "race: of a finding"), "VIOLATION", "two holders")
}

func TestReplaySettings(t *testing.T) {
	path := writeRace(t, "ttl 2s\nrenew 100ms\nA acquire\n")
	var got subject.Settings
	spec := myLock
	spec.New = func(env subject.Env) (subject.Locker, error) {
		got = env.Settings
		return myLock.New(env)
	}
	if locktest.Replay(t, spec, path); got.TTL != 2*time.Second || got.RenewEvery != 100*time.Millisecond {
		t.Errorf("from the file: %+v", got)
	}
	locktest.Replay(t, spec, path, locktest.Settings(subject.Settings{TTL: 3 * time.Second}))
	if got.TTL != 3*time.Second || got.RenewEvery != 100*time.Millisecond {
		t.Errorf("with Settings: %+v", got)
	}
}
