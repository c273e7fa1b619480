//go:build sdk && unix

package e2e_test

import (
	"bytes"
	"context"
	"encoding/json"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/servers/sdk"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
)

// Roles of child processes of this test binary.
const (
	roleVariable = "LOCKPROOF_TEST_ROLE"
	roleRun      = "run"  // runs the scenario on its standard input
	roleBusy     = "busy" // spins until its standard input ends
	roleOutput   = "LOCKPROOF_TEST_OUTPUT"
	// stressVariable sets the number of seeds per backend, and selects 10 s runs with
	// additional stops of 1 s and 20 s. Fifty seeds take an hour.
	stressVariable = "LOCKPROOF_STRESS_SEEDS"
)

// An outcome is the result that a child process reports.
type outcome struct {
	Malformed  string
	Properties []verdict.Property
	Grants     int
	Stalls     []history.Stall
	Lateness   time.Duration
}

// TestChild is the entry point of child processes.
func TestChild(t *testing.T) {
	switch os.Getenv(roleVariable) {
	case "":
		t.Skip("is run in a process of its own, by other tests")
	case roleBusy:
		spin()
	case roleRun:
		runScenario(t)
	}
}

func spin() {
	over := make(chan struct{})
	go func() { // ends with the input, and the process with it
		_, _ = os.Stdin.Read(make([]byte, 1))
		close(over)
	}()
	for x := uint64(1); ; x = x*6364136223846793005 + 1442695040888963407 {
		if x%(1<<16) != 0 {
			continue
		}
		select {
		case <-over:
			return
		default:
		}
	}
}

func runScenario(t *testing.T) {
	var s scenario.Scenario
	if err := json.NewDecoder(os.Stdin).Decode(&s); err != nil {
		t.Fatal(err)
	}
	r, err := random.Run(t.Context(), subjectOf(t, s), s, sdk.All()...)
	if err != nil {
		t.Fatal(err)
	}
	b, err := json.Marshal(outcome{r.Verdict.Malformed, r.Verdict.Properties, r.Coverage.Grants, r.Params.Stalls, r.Params.Lateness})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(os.Getenv(roleOutput), b, 0o600); err != nil {
		t.Fatal(err)
	}
}

// child prepares a process of this test binary.
func child(t *testing.T, role string, env ...string) *exec.Cmd {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), self, "-test.run=^TestChild$", "-test.v")
	cmd.Env = append(append(os.Environ(), roleVariable+"="+role, "LOCKPROOF_NATS_URL="), env...)
	return cmd
}

// keepBusy runs CPU-bound processes until the test ends.
func keepBusy(t *testing.T, loops int) {
	t.Helper()
	for range loops {
		cmd := child(t, roleBusy)
		in, err := cmd.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = in.Close()
			_ = cmd.Wait()
		})
	}
}

// stops bounds the random durations for which a process is stopped and then runs.
type stops struct {
	random   *rand.Rand
	longest  time.Duration
	between  time.Duration
	specific []time.Duration // come first
}

// runWithStops runs a scenario in a child process that it stops and continues at random.
func runWithStops(t *testing.T, s scenario.Scenario, st stops) outcome {
	t.Helper()
	path := filepath.Join(t.TempDir(), "outcome.json")
	cmd := child(t, roleRun, roleOutput+"="+path)
	input, err := s.Encode()
	if err != nil {
		t.Fatal(err)
	}
	var output bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(input), &output, &output
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var stopper sync.WaitGroup
	stopper.Go(func() {
		defer func() { _ = cmd.Process.Signal(syscall.SIGCONT) }()
		for ctx.Err() == nil {
			waitUntil(ctx, st.between/2+time.Duration(st.random.Int64N(int64(st.between))))
			_ = cmd.Process.Signal(syscall.SIGSTOP)
			stop := time.Duration(st.random.Int64N(int64(st.longest)))
			if len(st.specific) > 0 {
				stop, st.specific = st.specific[0], st.specific[1:]
			}
			waitUntil(ctx, stop)
			_ = cmd.Process.Signal(syscall.SIGCONT)
		}
	})
	err = cmd.Wait()
	cancel()
	stopper.Wait()
	if err != nil {
		t.Fatalf("%v\n%s", err, output.Bytes())
	}
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var o outcome
	if err := json.Unmarshal(b, &o); err != nil {
		t.Fatal(err)
	}
	return o
}

// stressScenario returns a scenario for an overloaded host.
func stressScenario(t *testing.T, backend, subject, words string, ttl, duration time.Duration, seed uint64) scenario.Scenario {
	t.Helper()
	kinds, err := sim.ParseEffects(words)
	if err != nil {
		t.Fatal(err)
	}
	s := scenario.Scenario{
		Subject: subject, Backend: backend, Kinds: kinds, Clients: 8, TTL: scenario.Duration(ttl), Duration: scenario.Duration(duration), LivenessTTLs: 4,
	}.WithDefaults()
	return draw(t, s, seed)
}

// stressSettings returns the seeds per backend, the length of a run, and fixed stops.
func stressSettings(t *testing.T) (seeds int, duration time.Duration, specific []time.Duration) {
	t.Helper()
	text := os.Getenv(stressVariable)
	if text == "" {
		return 1, 4 * time.Second, nil
	}
	seeds, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("%s=%q is not a number", stressVariable, text)
	}
	return seeds, 10 * time.Second, []time.Duration{time.Second, 20 * time.Second}
}

// An overloaded host must not cause a false violation.
func TestStressReference(t *testing.T) {
	liveTest(t)
	seeds, duration, specific := stressSettings(t)
	keepBusy(t, 2*runtime.NumCPU())
	first := firstSeed(t)
	for _, world := range []struct{ backend, faults string }{
		{"memory", "none"}, {"memory", "clock,crash"}, {"file", "none"}, {"nats", "none"}, {"nats", "clock,network,lose-request,lose-reply,duplicate-request,crash"},
	} {
		t.Run(world.backend+"/"+world.faults, func(t *testing.T) {
			for seed := first; seed < first+uint64(seeds); seed++ {
				s := stressScenario(t, world.backend, "reference", world.faults, 200*time.Millisecond, duration, seed)
				o := runWithStops(t, s, stops{rand.New(rand.NewPCG(seed, 0)), time.Second, time.Second, specific})
				for _, p := range o.Properties {
					if p.Verdict == verdict.Violation && !p.Informational {
						t.Errorf("%s: %s\n%s", p.Name, p.Detail, replayCommand(s))
					}
				}
				if o.Malformed != "" || o.Grants == 0 || len(o.Stalls) == 0 {
					t.Errorf("malformed %q, %d grants, %d stalls\n%s", o.Malformed, o.Grants, len(o.Stalls), replayCommand(s))
				}
				t.Logf("seed %d: %d grants, %d stalls, %s late besides", seed, o.Grants, len(o.Stalls), o.Lateness)
			}
		})
	}
}

// addLatency uses three clients and gives two of them high latency, so that the third sees
// their grants before they do.
func addLatency(s *scenario.Scenario) {
	if s.Backend != "nats" {
		return
	}
	s.Clients, s.RequestTimeout, s.Prologue, s.Workload.Abandon = 3, s.TTL, nil, 900
	for i := range 2 {
		s.Plan = append(s.Plan, fault.Fault{Effect: fault.Latency, Target: i, Duration: s.Duration.D(), Amount: int64(s.TTL.D() / 7)})
	}
}

// contendedNATSLock returns a scenario in which two clients soon read that there is no holder, and both
// write. Latency widens the gap between a read and its write.
func contendedNATSLock() scenario.Scenario {
	ms := scenario.Duration(time.Millisecond)
	s := scenario.Scenario{
		Subject: "natslock", Backend: "nats", Clients: 6, TTL: 3000 * ms, PollEvery: 20 * ms, Duration: 6000 * ms, LivenessTTLs: 3,
		Workload: scenario.Workload{HoldMax: 300 * ms, ThinkMax: 100 * ms, EffectEvery: 50 * ms},
	}.WithDefaults()
	for i := range s.Clients {
		s.Plan = append(s.Plan, fault.Fault{Effect: fault.Latency, Target: i, Duration: s.Duration.D(), Amount: int64(5 * ms)})
	}
	return s
}

// Real bugs must still be found on an overloaded host.
func TestStressBrokenLocks(t *testing.T) {
	liveTest(t)
	_, duration, _ := stressSettings(t)
	keepBusy(t, 2*runtime.NumCPU())
	first := firstSeed(t)
	for _, c := range []struct {
		subject, backend, faults string
		ttl                      time.Duration
	}{
		{"early-takeover", "memory", "none", 200 * time.Millisecond},
		{"no-local-end", "memory", "none", 200 * time.Millisecond},
		{"lease-from-reply", "nats", "none", 200 * time.Millisecond},
		{"natslock", "nats", "", 0},
	} {
		t.Run(c.subject, func(t *testing.T) {
			const tries = 12 // one is enough on an idle host
			for seed := first; seed < first+tries; seed++ {
				s := contendedNATSLock()
				if s.Seed = seed; c.subject != s.Subject {
					s = stressScenario(t, c.backend, c.subject, c.faults, c.ttl, duration, seed)
					s.Workload.Abandon = 500 // takeovers are where they are wrong
					addLatency(&s)
				}
				o := runWithStops(t, s, stops{rand.New(rand.NewPCG(seed, 1)), time.Second, time.Second, nil})
				for _, p := range o.Properties {
					if p.Name == verdict.MutualExclusion && p.Verdict == verdict.Violation {
						t.Logf("seed %d: %s", seed, p.Detail)
						return
					}
				}
			}
			t.Errorf("not caught in %d runs", tries)
		})
	}
}
