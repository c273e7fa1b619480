//go:build linux

package replica_test

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

const serviceFlag = "-service"

func TestMain(m *testing.M) {
	if len(os.Args) > 4 && os.Args[1] == serviceFlag {
		service(os.Args[2], os.Args[3], os.Args[4])
	}
	if len(os.Args) > 4 && os.Args[1] == workerFlag {
		worker(os.Args[2], os.Args[3], os.Args[4])
	}
	os.Exit(m.Run())
}

// lease is long enough for a busy host.
const lease = 2 * time.Second

// service is the application under test. bug is "none", or says what is wrong with it.
func service(bug, address, lock string) {
	if program := electors[bug]; program != nil {
		program(address, lock)
	}
	var until atomic.Pointer[time.Time]
	until.Store(new(time.Time))
	go func() {
		for owner, op := strconv.Itoa(os.Getpid()), "SET"; ; time.Sleep(lease / 10) {
			sent := time.Now()
			reply, err := ask(address, op, lock, owner, "NX", "PX", strconv.FormatInt(lease.Milliseconds(), 10))
			if reply == "+OK" || err != nil && bug == "fails-open" {
				until.Store(new(sent.Add(lease / 2)))
				op = "RENEW"
			} else if err == nil {
				op = "SET"
			}
		}
	}()
	for ; ; time.Sleep(50 * time.Millisecond) {
		if end := *until.Load(); time.Now().Before(end) || bug == "never-stops" && !end.IsZero() || bug == "ignores-lock" {
			fmt.Println("tick")
		} else if bug == "chatty" {
			fmt.Println("no tick")
		}
	}
}

func ask(address string, words ...string) (string, error) {
	return askWithin(lease/4, address, words...)
}

func askWithin(timeout time.Duration, address string, words ...string) (string, error) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(timeout))
	request := fmt.Sprintf("*%d\r\n", len(words))
	for _, word := range words {
		request += fmt.Sprintf("$%d\r\n%s\r\n", len(word), word)
	}
	_, _ = conn.Write([]byte(request))
	reply, err := bufio.NewReader(conn).ReadString('\n')
	return strings.TrimSpace(reply), err
}

// startStore starts a server for service, and returns its address.
func startStore(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	var mu sync.Mutex
	owners, ends := map[string]string{}, map[string]time.Time{}
	serve := func(conn net.Conn) {
		defer conn.Close()
		var op, key, owner, skip string
		var ms int
		r := bufio.NewReader(conn)
		if _, err := fmt.Fscan(r, &skip, &skip, &op, &skip, &key, &skip, &owner, &skip, &skip, &skip, &skip, &skip, &ms); err != nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		held, takes := time.Now().Before(ends[key]), op == "SET" || op == "TAKE"
		switch owns := held && owners[key] == owner; {
		case op == "APPEND", op == "EXISTS" && held:
		case takes && held, !takes && !owns:
			fmt.Fprint(conn, "$-1\r\n")
			return
		case op == "DEL":
			delete(ends, key)
		case op != "FCALL": // a fenced write
			owners[key], ends[key] = owner, time.Now().Add(time.Duration(ms)*time.Millisecond)
		}
		fmt.Fprint(conn, "+OK\r\n")
	}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go serve(conn)
		}
	}()
	return l.Addr().String()
}

func run(t *testing.T, backendName string, a subjects.Application, only ...string) (*explore.Summary, error) {
	subject := subjects.Subject{Name: scenario.ApplicationPrefix + "test", Application: &a}
	return explore.Run(t.Context(), subject, scenario.Scenario{Backend: backendName}, explore.Config{Backends: []backend.Kind{backend.None()}, Only: only})
}

// sideBySide runs a subtest for each key. They mostly wait, so there are more than t.Parallel would allow.
func sideBySide[T any](t *testing.T, cases map[string]T, f func(t *testing.T, name string, c T)) {
	var all sync.WaitGroup
	for name, c := range cases {
		all.Go(func() { t.Run(name, func(t *testing.T) { f(t, name, c) }) })
	}
	all.Wait()
}

func TestServices(t *testing.T) {
	t.Parallel()
	store := startStore(t)
	type want struct{ only, kind string }
	sideBySide(t, map[string]want{
		"none":         {"leader/0/partition,leader/1/lose-request,starting/0/partition,leader/0/terminate", ""},
		"never-stops":  {"leader/1/error-reply", "leader/interrupted/late-work"},
		"fails-open":   {"starting/0/partition", "starting/interrupted/late-work"},
		"ignores-lock": {"together", "in-turn/no-fault/late-work"},
	}, func(t *testing.T, bug string, want want) {
		command := []string{os.Args[0], serviceFlag, bug, "{address}", "{lock}", "--api-key", "hunter2hunter2"}
		s, err := run(t, backend.TCPPrefix+store, subjects.Application{Command: command, Work: "^tick"}, strings.Split(want.only, ",")...)
		if err != nil {
			t.Fatal(err)
		}
		skipIfStalled(t, s)
		if status, why := s.Verdict(); violations(s) != want.kind || want.kind == "" && status != verdict.OK {
			t.Fatalf("got %q, %s %s; want %q", violations(s), status, why, want.kind)
		}
		if s.Profile.Lease.D() != lease || want.kind == "" && s.Profile.Work.LockRequests != `lock-\d+(\s|$)` {
			t.Errorf("measured %+v", s.Profile)
		}
		if want.kind != "" {
			checkFolder(t, s)
		}
	})
}

// skipIfStalled skips a test whose verdict is unknown because the host stalled, in a probe or in its repetitions.
func skipIfStalled(t *testing.T, s *explore.Summary) {
	t.Helper()
	status, why := s.Verdict()
	longStall := slices.ContainsFunc(s.Probes, func(r *executor.Result) bool { return r.Counters.Stalled > lease/3 })
	if status == verdict.Unknown && (longStall || strings.Contains(why, "stalled")) {
		t.Skip("the host is too busy")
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

func TestJobs(t *testing.T) {
	t.Parallel()
	const work = "echo tick; sleep 1; echo tick"
	sideBySide(t, map[string]verdict.Status{
		"flock {shared}/lock sh -c '" + work + "'": verdict.OK,
		"flock {dir}/lock sh -c '" + work + "'":    verdict.Violation,
	}, func(t *testing.T, job string, want verdict.Status) {
		s, err := run(t, "none", subjects.Application{Command: []string{"sh", "-c", job}, Work: "tick"}, "together", "leader/0/crash")
		if err != nil {
			t.Fatal(err)
		}
		skipIfStalled(t, s)
		got, why := s.Verdict()
		if got != want || !s.Profile.Work.Job || s.Profile.Work.Once > 0 {
			t.Errorf("got %s %s, and %+v", got, why, s.Profile.Work)
		}
	})
}

// The process that is killed may be the one that locks, the one that works, or only a launcher.
func TestOrphans(t *testing.T) {
	t.Parallel()
	const loop, lock = "while :; do echo tick; sleep 0.1; done", "exec 9>{shared}/lock; flock 9; "
	sideBySide(t, map[string]string{
		lock + "(" + loop + ") 9>&- & wait":                                                   "leader/orphaned/late-work",
		lock + "(while kill -0 $$; do sleep 0.1; done; sleep 4; " + loop + ") 9>&- & " + loop: "leader/orphaned/late-work",
		lock + "sleep 600 >/dev/null 2>&1 & " + loop:                                          "leader/orphaned/stuck",
		lock + "(" + loop + ") & wait":                                                        "",
		lock + "while :; do echo tick; sleep 0.1 9>&-; done":                                  "",
	}, func(t *testing.T, program, want string) {
		if strings.Contains(program, "& "+loop) { // an idle child is watched for long
			slow.Test(t)
		}
		s, err := run(t, "none", subjects.Application{Command: []string{"sh", "-c", program}, Work: "tick"}, "leader/0/crash", "leader/0/kill-main")
		if err != nil {
			t.Fatal(err)
		}
		skipIfStalled(t, s)
		status, why := s.Verdict()
		if got := violations(s); got != want || want == "" && status != verdict.OK {
			t.Errorf("got %q, %s %s; want %q", got, status, why, want)
		}
	})
}

// violations returns the kinds of the findings that fail a run.
func violations(s *explore.Summary) string {
	var kinds []string
	for _, f := range s.Findings {
		if f.Fails() {
			kinds = append(kinds, f.Kind)
		}
	}
	return strings.Join(kinds, " ")
}

func TestSetUpErrors(t *testing.T) {
	t.Parallel()
	store := startStore(t)
	shell := func(script string) subjects.Application {
		return subjects.Application{Command: []string{"sh", "-c", script}, Work: "tick"}
	}
	const loop = "while :; do echo tick; sleep 0.1; done"
	sideBySide(t, map[string]subjects.Application{
		"exits before it works.*no config":  shell("echo no config; exit 1"),
		"reduced environment.*--env NAME":   shell("exit 1"),
		"without its proxy.*--env NAME":     shell(loop),
		"collide on a port":                 shell("echo 'bind: address already in use'; exit 1"),
		"--work must say":                   {Command: []string{"true"}},
		"set-up command failed.*no table":   {Command: []string{"true"}, Work: "tick", Setup: "echo no table; false"},
		`matches the standby too.*"no tick`: {Command: []string{os.Args[0], serviceFlag, "chatty", "{address}", "{lock}"}, Work: "tick"},
		"gets its lock without":             {Command: []string{os.Args[0], serviceFlag, "none", store, "{lock}"}, Work: "tick"},
	}, func(t *testing.T, want string, a subjects.Application) {
		_, err := run(t, backend.TCPPrefix+store, a)
		before, after, _ := strings.Cut(want, ".*")
		if !errors.Is(err, executor.ErrSetup) || !strings.Contains(err.Error(), before) || !strings.Contains(err.Error(), after) {
			t.Errorf("got %v", err)
		}
	})
}

func TestDetachedProcessesEnd(t *testing.T) {
	t.Parallel()
	pids := filepath.Join(t.TempDir(), "pids")
	script := `sleep 0.2; (env -i setsid sleep 600 & echo $! >>` + pids + `); sleep 0.2; TOKEN=hunter3;` +
		`echo "$TOKEN {name} {unknown} ${port}."; false`
	_, err := run(t, "none", subjects.Application{Command: []string{"sh", "-c", script}, Work: "tick"})
	if err == nil || !strings.Contains(err.Error(), "xxxxx replica-0 {unknown} .") {
		t.Errorf("got %v", err)
	}
	text, _ := os.ReadFile(pids)
	for _, pid := range strings.Fields(string(text)) {
		if command, _ := os.ReadFile("/proc/" + pid + "/cmdline"); len(command) > 0 {
			t.Errorf("process %s has outlived the run", pid)
		}
	}
	if len(text) == 0 {
		t.Error("no process has detached")
	}
}

// A password may be a word of the lock's name. The lock's requests must be found all the same.
func TestSecretInLockName(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	command := []string{"env", "MY_PASSWORD=swordfish", os.Args[0], serviceFlag, "never-stops", "{address}", "swordfish:{lock}"}
	a := subjects.Application{Command: command, Work: "^tick"}
	s, err := run(t, backend.TCPPrefix+startStore(t), a, "leader/1/error-reply")
	if err != nil {
		t.Fatal(err)
	}
	if s.Profile.Lease.D() != lease || s.Profile.Work.LockRequests != `xxxxx:lock-\d+(\s|$)` {
		t.Errorf("measured %+v", s.Profile)
	}
	// A replay has only the masked pattern.
	r, err := replica.Play(t.Context(), &a, s.Probes[0].Scenario, nil, new(replica.Limiter))
	if err != nil || len(r.Requests) == 0 {
		t.Errorf("the replay found no requests of the lock: %v", err)
	}
}

func TestWithoutSecrets(t *testing.T) {
	a := replica.WithoutSecrets(&subjects.Application{
		Command: []string{"app", "--secret-key", "-hunter1", "--password", "hunter2 hunter3", "-H", "Authorization: Bearer hunter4", "--use-token", "--kept",
			"postgres://{user}:{password}@{address}", "--token={name}", "redis://:hunter5@{address}"},
		Setup: `setup --api-key "hunter6 hunter7"; MYSQL_PWD=hunter8; ls`,
	})
	got := strings.Join(a.Command, " ") + a.Setup
	if strings.Contains(got, "hunter") || !strings.Contains(got, "--kept postgres://{user}:{password}@{address} --token={name}") {
		t.Errorf("got %s", got)
	}
}
