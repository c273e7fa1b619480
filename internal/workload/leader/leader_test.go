//go:build linux

package leader_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/apptest"
	"github.com/lockproof/lockproof/internal/workload/leader"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

const serviceFlag = "-service"

func TestMain(m *testing.M) {
	if len(os.Args) > 4 && os.Args[1] == serviceFlag {
		service(os.Args[2], os.Args[3], os.Args[4])
	}
	// Each call of sleep in a traced script would otherwise open dozens of locale files.
	_ = os.Setenv("LC_ALL", "C")
	slow.Overlap()
	os.Exit(m.Run())
}

// service is the application under test. bug is "none", or says what is wrong with it.
func service(bug, address, lock string) {
	if program := electors[bug]; program != nil {
		program(address, lock)
	}
	if bug, ok := strings.CutPrefix(bug, "shuts-down-"); ok {
		shutsDown(bug)(address, lock)
	}
	var until atomic.Pointer[time.Time]
	until.Store(new(time.Time))
	go func() {
		if bug == "ignores-lock" {
			time.Sleep(apptest.Lease / 5) // so it works before it connects
		}
		for owner, op := strconv.Itoa(os.Getpid()), "SET"; ; time.Sleep(apptest.Lease / 10) {
			sent := time.Now()
			reply, err := apptest.Ask(address, op, lock, owner, "NX", "PX", strconv.FormatInt(apptest.Lease.Milliseconds(), 10))
			switch {
			case reply == "+OK", err != nil && bug == "fails-open":
				until.Store(new(sent.Add(apptest.Lease / 2)))
				op = "RENEW"
			case err == nil && op == "RENEW" && bug == "retires":
				return
			case err == nil:
				op = "SET"
			}
		}
	}()
	for ; ; time.Sleep(50 * time.Millisecond) {
		if end := *until.Load(); time.Now().Before(end) || bug == "never-stops" && !end.IsZero() || bug == "ignores-lock" {
			fmt.Println("tick")
		}
	}
}

func TestServices(t *testing.T) {
	t.Parallel()
	store := apptest.StartStore(t)
	type want struct{ only, kind string }
	apptest.SideBySide(t, map[string]want{
		"none":         {"leader/0/partition,leader/1/lose-request,starting/0/partition,leader/0/terminate", ""},
		"never-stops":  {"leader/1/error-reply", "leader/interrupted/late-work"},
		"fails-open":   {"starting/0/partition", "starting/interrupted/late-work"},
		"ignores-lock": {"together", "in-turn/no-fault/late-work"},
	}, func(t *testing.T, bug string, want want) {
		command := []string{os.Args[0], serviceFlag, bug, "{address}", "{lock}", "--api-key", "hunter2hunter2"}
		s, err := apptest.Run(t, backend.TCPPrefix+store, subjects.Application{Command: command, Work: "^tick"}, strings.Split(want.only, ",")...)
		if err != nil {
			t.Fatal(err)
		}
		apptest.SkipIfStalled(t, s)
		stalled := slices.ContainsFunc(s.Probes, func(r *executor.Result) bool { return r.Counters.Stalled > 0 })
		got := apptest.Violations(s)
		if bug == "fails-open" && (strings.Contains(got, want.kind) || stalled && got == "in-turn/no-fault/late-work") {
			// On a busy host a request may time out by chance. The bug then shows in a measurement too, or even ends the run there.
			want.kind = got
		}
		if status, why := s.Verdict(); got != want.kind || want.kind == "" && status != verdict.OK {
			t.Fatalf("got %q, %s %s; want %q", got, status, why, want.kind)
		}
		// Such a timeout also lets a standby work early, which looks like a shorter lease.
		if bug != "fails-open" && s.Profile.Lease.D() != apptest.Lease || want.kind == "" && s.Profile.Work.LockRequests != `lock-\d+(\s|$)` {
			t.Errorf("measured %+v", s.Profile)
		}
		if want.kind != "" {
			checkFolder(t, s)
		}
	})
}

// A correct service passes the same probe in TestServices.
func TestFormerLeaderMustLeadAgain(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	command := []string{os.Args[0], serviceFlag, "retires", "{address}", "{lock}"}
	s, err := apptest.Run(t, backend.TCPPrefix+apptest.StartStore(t), subjects.Application{Command: command, Work: "^tick"}, "leader/0/partition")
	if err != nil {
		t.Fatal(err)
	}
	apptest.CheckKinds(t, s, "leader/interrupted/stuck")
	if got, want := s.Findings[0].Title, "A partition keeps the former leader from leading again"; got != want {
		t.Errorf("got the title %q, want %q", got, want)
	}
}

// checkFolder checks that the folder of s has a timeline and no secret, and that its history gives the finding again.
func checkFolder(t *testing.T, s *explore.Summary) {
	dir := filepath.Join(t.TempDir(), "run")
	if _, err := report.WriteFolder(dir, report.Section{Probes: s}); err != nil {
		t.Fatal(err)
	}
	r, err := report.ReadFolder(filepath.Join(dir, "1"))
	if err != nil {
		t.Fatal(err)
	}
	if v := linearizability.Check(t.Context(), r.Params, r.History); v.Verdict != verdict.Violation {
		t.Errorf("the stored history is %s", v.Verdict)
	}
	for _, name := range []string{report.ReportFile, report.SummaryFile, "1/" + report.ScenarioFile} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil || strings.Contains(string(text), "hunter2") || name == report.ReportFile && !strings.Contains(string(text), `class="work"`) {
			t.Errorf("%s has a secret or no overlap: %v", name, err)
		}
	}
}

// The replicas of the second job fail beside each other, and the third outlasts the first run.
func TestJobIsToldToUseTask(t *testing.T) {
	t.Parallel()
	apptest.SideBySide(t, map[string]bool{
		"echo job begins; sleep 0.3; echo job ends":                                                           false,
		"echo job begins; sleep 0.3; echo job ends; ! mkdir {shared}/failed":                                  true,
		"test -e {shared}/end || for i in $(seq 45); do echo job begins; sleep 0.1; done; touch {shared}/end": true,
	}, func(t *testing.T, job string, isSlow bool) {
		if isSlow {
			slow.Test(t)
		}
		a := subjects.Application{Command: []string{"flock", "{shared}/lock", "sh", "-c", job}, Work: `^job (begins|ends)[(]?\(?`}
		a.TTL = history.Duration(3 * time.Second)
		_, err := apptest.Run(t, "none", a, "in-turn")
		const want = `locksim probe --backend none --ttl 3s --task '^job (?:begins|ends)[(]?\(?' -- flock `
		if !errors.Is(err, executor.ErrSetup) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v", err)
		}
	})
}

// A standby may leave its retries to the supervisor, whatever it says when it gives up.
func TestStandbyMayFailWhileTheLockIsHeld(t *testing.T) {
	t.Parallel()
	const program = "exec 9>{shared}/lock; flock -n 9 || { echo error: duplicate key $$; exit 1; }; while :; do echo tick; sleep 0.1 9>&-; done"
	s, err := apptest.Run(t, "none", subjects.Application{Command: []string{"sh", "-c", program}, Work: "tick"}, "together")
	if err != nil {
		t.Fatal(err)
	}
	apptest.CheckKinds(t, s, "")
}

// The process that is killed may be the one that locks, the one that works, or only a launcher.
func TestOrphans(t *testing.T) {
	t.Parallel()
	const loop, lock = "while :; do echo tick; sleep 0.1; done", "exec 9>{shared}/lock; flock 9; "
	apptest.SideBySide(t, map[string]string{
		lock + "(" + loop + ") 9>&- & wait":                                                   "leader/orphaned/late-work",
		lock + "(while kill -0 $$; do sleep 0.1; done; sleep 4; " + loop + ") 9>&- & " + loop: "leader/orphaned/late-work",
		lock + "sleep 600 >/dev/null 2>&1 & " + loop:                                          "leader/orphaned/stuck",
		lock + "(" + loop + ") & wait":                                                        "",
		lock + "while :; do echo tick; sleep 0.1 9>&-; done":                                  "",
	}, func(t *testing.T, program, want string) {
		if strings.Contains(program, "& "+loop) { // an idle child is watched for long
			slow.Test(t)
		}
		s, err := apptest.Run(t, "none", subjects.Application{Command: []string{"sh", "-c", program}, Work: "tick"}, "leader/0/crash", "leader/0/kill-main")
		if err != nil {
			t.Fatal(err)
		}
		apptest.SkipIfStalled(t, s)
		status, why := s.Verdict()
		if got := apptest.Violations(s); got != want || want == "" && status != verdict.OK {
			t.Errorf("got %q, %s %s; want %q", got, status, why, want)
		}
	})
}

func TestSetUpErrors(t *testing.T) {
	t.Parallel()
	store := apptest.StartStore(t)
	shell := func(script string) subjects.Application {
		return subjects.Application{Command: []string{"sh", "-c", script}, Work: "tick"}
	}
	const loop = "while :; do echo tick; sleep 0.1; done"
	apptest.SideBySide(t, map[string]subjects.Application{
		"exits before it works.*no config":  shell("echo no config; exit 1"),
		"reduced environment.*--env NAME":   shell("exit 1"),
		"without its proxy.*--env NAME":     shell(loop),
		"collide on a port":                 shell("echo 'bind: address already in use'; exit 1"),
		"--work must say":                   {Command: []string{"true"}},
		"set-up command failed.*no table":   {Command: []string{"true"}, Work: "tick", Setup: "echo no table; false"},
		`matches the standby too.*"no tick`: {Command: []string{os.Args[0], serviceFlag, "chatty", "{address}", "{lock}"}, Work: "tick"},
		"gets its lock without":             {Command: []string{os.Args[0], serviceFlag, "none", store, "{lock}"}, Work: "tick"},
	}, func(t *testing.T, want string, a subjects.Application) {
		_, err := apptest.Run(t, backend.TCPPrefix+store, a)
		before, after, _ := strings.Cut(want, ".*")
		if !errors.Is(err, executor.ErrSetup) || !strings.Contains(err.Error(), before) || !strings.Contains(err.Error(), after) {
			t.Errorf("got %v", err)
		}
	})
}

// A password may be a word of the lock's name. The lock's requests must be found all the same.
func TestSecretInLockName(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	command := []string{"env", "MY_PASSWORD=swordfish", os.Args[0], serviceFlag, "never-stops", "{address}", "swordfish:{lock}"}
	a := subjects.Application{Command: command, Work: "^tick"}
	s, err := apptest.Run(t, backend.TCPPrefix+apptest.StartStore(t), a, "leader/1/error-reply")
	if err != nil {
		t.Fatal(err)
	}
	if s.Profile.Lease.D() != apptest.Lease || s.Profile.Work.LockRequests != `xxxxx:lock-\d+(\s|$)` {
		t.Errorf("measured %+v", s.Profile)
	}
	// A replay has only the masked pattern.
	r, err := leader.Play(t.Context(), &a, s.Probes[0].Scenario, nil)
	if err != nil || len(r.Requests) == 0 {
		t.Errorf("the replay found no requests of the lock: %v", err)
	}
}

func TestTurnsNeedTask(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	const turns = "while :; do flock {shared}/lock sh -c 'echo job begins; sleep 0.3; echo job ends; sleep 0.2'; sleep 0.2; done"
	if _, err := apptest.Run(t, "none", subjects.Application{Command: []string{"sh", "-c", turns}, Work: "^job"}); !errors.Is(err, leader.ErrTakesTurns) {
		t.Errorf("got %v", err)
	}
}
