package random_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/live/faketime"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
	"github.com/lockproof/lockproof/internal/workload/random"
)

// wallClockProgram returns the command that runs testdata/wallclock.py.
func wallClockProgram(t *testing.T, args ...string) []string {
	t.Helper()
	takesRealTime(t)
	_, pythonErr := exec.LookPath("python3")
	if err := errors.Join(faketime.Available(), pythonErr); err != nil {
		t.Skip(err)
	}
	monotonic, _ := protocol.Monotonic()
	return append([]string{"python3", "testdata/wallclock.py", strconv.FormatInt(time.Now().UnixNano()-int64(monotonic), 10)}, args...)
}

// A jump reaches the client's next process too, and the other client runs without a tracer.
func TestProgramClockJump(t *testing.T) {
	reports := t.TempDir()
	t.Setenv("REPORTS", reports)
	subject, err := world.Command(t.Context(), backend.Kind{}, "wall", wallClockProgram(t)...)
	if err != nil {
		t.Fatal(err)
	}
	s := scenario.Scenario{Subject: "wall", Backend: "none", Clients: 2, Processes: true, TTL: scenario.Duration(time.Second), Duration: scenario.Duration(4 * time.Second)}.WithDefaults()
	s.Plan = fault.Plan{
		{Effect: fault.Crash, Target: 0, Start: time.Second, Duration: time.Second},
		{Effect: fault.ClockJump, Target: 0, Start: 1500 * time.Millisecond, Amount: int64(5 * time.Hour)},
		{Effect: fault.ClockJump, Target: 0, Start: 3 * time.Second, Amount: int64(-7 * time.Hour)},
	}
	if _, err := random.Run(t.Context(), subject, s, backend.None()); err != nil {
		t.Fatal(err)
	}
	for client, want := range []string{"fake-2h\n", "host+0h\n"} {
		got, err := os.ReadFile(filepath.Join(reports, strconv.Itoa(client)))
		if err != nil || !strings.HasSuffix(string(got), want) {
			t.Errorf("the clock of c%d: %q, %v; want %q at the end", client, got, err, want)
		}
	}
}

func TestProgramClockVerification(t *testing.T) {
	t.Setenv("LOCKPROOF_TEST_PROGRAM", "library")
	for _, test := range []struct {
		name            string
		wrapper, report []string
		want            string
	}{
		{"not reported", nil, nil, ""},
		{"reported", nil, []string{"now"}, ""},
		{"reported wrong", nil, []string{"1"}, "wall_ns"},
		{"without an environment", []string{"env", "-i", "PATH=" + os.Getenv("PATH")}, []string{"now"}, ""},
		{"Go", []string{os.Args[0]}, nil, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			subject, err := world.Command(t.Context(), backend.Kind{}, "wall", append(test.wrapper, wallClockProgram(t, test.report...)...)...)
			if err != nil {
				t.Fatal(err)
			}
			err = scenario.LiveFaultError(fault.ClockOffset, subject)
			if test.want == "" && err != nil || test.want != "" && (!errors.Is(err, errors.ErrUnsupported) || !strings.Contains(err.Error(), test.want)) {
				t.Errorf("got %v, want %q", err, test.want)
			}
		})
	}
}

func TestProgramClockKinds(t *testing.T) {
	reachable, unreachable := func() error { return nil }, func() error { return errors.ErrUnsupported }
	for _, test := range []struct {
		program subjects.Program
		want    string
	}{
		{subjects.Program{}, ""},
		{subjects.Program{WallClockErr: unreachable}, ""},
		{subjects.Program{WallClockErr: reachable}, "clock-offset clock-jump"},
		{subjects.Program{WallClockErr: unreachable, Can: []protocol.Capability{protocol.CanSetWallClock}}, "clock-offset clock-jump"},
		{subjects.Program{WallClockErr: unreachable, Can: []protocol.Capability{protocol.CanSetClock}}, "clock-offset clock-rate clock-jump"},
	} {
		kinds, _, err := world.LiveKinds("all", backend.Kind{Faults: "crash"}, subjects.Subject{Program: &test.program})
		var got []string
		for _, k := range kinds {
			if k.Info().Group == fault.ClockGroup {
				got = append(got, string(k))
			}
		}
		if err != nil || strings.Join(got, " ") != test.want {
			t.Errorf("got %v, %v; want %q", got, err, test.want)
		}
	}
}
