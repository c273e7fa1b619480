//go:build sdk && unix

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/slow"
)

// commandVariable makes the test binary the command itself.
const commandVariable = "LOCKPROOF_TEST_COMMAND"

func TestMain(m *testing.M) {
	switch {
	case len(os.Args) > 2 && os.Args[1] == jobArgument:
		testJob(os.Args[2], os.Args[3:])
	case os.Getenv(commandVariable) != "":
		main()
	default:
		for _, s := range []os.Signal{syscall.SIGINT, syscall.SIGHUP} {
			if signal.Ignored(s) { // as after "&" or nohup; children inherit that, but not a handler
				signal.Notify(make(chan os.Signal, 1), s)
			}
		}
		slow.Overlap()
		os.Exit(m.Run())
	}
}

// jobArgument makes the test binary a job:
//
//	__job DIR family      starts "__job DIR heavy" as a child, and waits for it
//	__job DIR work        works until it is killed, and ignores SIGTERM
//	__job DIR heavy       does the same with so much memory that it takes time to die
//	__job DIR obey        works until SIGTERM
//	__job DIR read        says what it reads, and works until it is killed
//	__job DIR once        works for a moment
const jobArgument = "__job"

// testJob logs an overlap if another job is running. It detects that with flock(2),
// whose lock ends exactly when the process does.
func testJob(dir string, how []string) {
	note := func(what string) {
		f, err := os.OpenFile(filepath.Join(dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		if err != nil {
			panic(err)
		}
		fmt.Fprintf(f, "%s %s %d\n", what, os.Getenv("LOCKPROOF_TOKEN"), os.Getpid())
		_ = f.Close()
	}
	if how[0] == "family" {
		signal.Ignore(syscall.SIGTERM)
		note("parent")
		child := exec.Command(os.Args[0], jobArgument, dir, "heavy")
		if err := child.Run(); err != nil {
			os.Exit(1)
		}
		return
	}
	var load []byte
	if how[0] == "heavy" {
		load = bytes.Repeat([]byte("x"), slow.Size(32, 256)<<20)
	}
	alone, err := os.OpenFile(filepath.Join(dir, "alone"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		panic(err)
	}
	if err := syscall.Flock(int(alone.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		note("overlap")
	}
	if how[0] == "read" {
		var word string
		_, err := fmt.Scan(&word)
		fmt.Println("got", word, err)
	}
	told := make(chan os.Signal, 1)
	signal.Notify(told, syscall.SIGTERM)
	note("work")
	for how[0] != "once" {
		<-told
		note("told")
		if how[0] == "obey" {
			break
		}
	}
	runtime.KeepAlive(load)
	_ = alone.Close()
}

// process is a lockrun subprocess.
type process struct {
	cmd            *exec.Cmd
	stdout, stderr bytes.Buffer
}

// testTimeout allows for a busy host; no assertion depends on it.
const testTimeout = 2 * time.Minute

func prepare(t testing.TB, args ...string) *process {
	t.Helper()
	p := &process{}
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	t.Cleanup(cancel)
	p.cmd = exec.CommandContext(ctx, os.Args[0], args...)
	p.cmd.Stdout, p.cmd.Stderr = &p.stdout, &p.stderr
	p.cmd.WaitDelay = testTimeout // a process that survives keeps the pipes open
	p.cmd.Env = append(os.Environ(), commandVariable+"=1")
	return p
}

func start(t testing.TB, args ...string) *process {
	t.Helper()
	p := prepare(t, args...)
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return p
}

// wait returns the exit code, or 128+N and true if signal N killed the process.
func (p *process) wait(t testing.TB) (code int, killed bool) {
	t.Helper()
	err := p.cmd.Wait()
	if exit := (*exec.ExitError)(nil); err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	status, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus)
	if ok && status.Signaled() {
		return exitSignal + int(status.Signal()), true
	}
	return p.cmd.ProcessState.ExitCode(), false
}

func (p *process) want(t testing.TB, want int) {
	t.Helper()
	if code, _ := p.wait(t); code != want {
		t.Errorf("exit code %d, want %d\n%s%s", code, want, &p.stdout, &p.stderr)
	}
}

// entry is a line of the jobs' log.
type entry struct {
	what  string
	token uint64
	pid   int
}

func entries(t testing.TB, dir string) []entry {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "log"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	var all []entry
	for line := range strings.Lines(string(text)) {
		var e entry
		if _, err := fmt.Sscanf(line, "%s %d %d\n", &e.what, &e.token, &e.pid); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		all = append(all, e)
	}
	return all
}

// await returns the last entry of that kind, once there is one.
func await(t testing.TB, dir, what string) entry {
	t.Helper()
	for deadline := time.Now().Add(testTimeout); time.Now().Before(deadline); pollPause() {
		var found entry
		for _, e := range entries(t, dir) {
			if e.what == what {
				found = e
			}
		}
		if found.what != "" {
			return found
		}
	}
	t.Fatalf("no %q in the log", what)
	return entry{}
}

// pollPause lets other processes run.
func pollPause() {
	timer := time.NewTimer(10 * time.Millisecond)
	<-timer.C
}

// wantSerial checks that no two jobs overlapped, and that their tokens increased.
func wantSerial(t testing.TB, dir string, jobs int) {
	t.Helper()
	last, n := uint64(0), 0
	for _, e := range entries(t, dir) {
		switch {
		case e.what == "overlap":
			t.Errorf("the job with token %d began while another one worked", e.token)
		case e.what == "work" && e.token <= last:
			t.Errorf("token %d after %d", e.token, last)
		case e.what == "work":
			last = e.token
			n++
		}
	}
	if n != jobs {
		t.Errorf("%d jobs have worked, want %d", n, jobs)
	}
}

func kill(t testing.TB, pid int, s syscall.Signal) {
	t.Helper()
	if err := syscall.Kill(pid, s); err != nil {
		t.Fatal(err)
	}
}

func awaitText(t *testing.T, file, text string) {
	t.Helper()
	for deadline := time.Now().Add(testTimeout); time.Now().Before(deadline); pollPause() {
		if got, err := os.ReadFile(file); err == nil && strings.Contains(string(got), text) {
			return
		}
	}
	t.Fatalf("%q is not in %s", text, file)
}

// isWorking reports whether a job in dir works.
func isWorking(t *testing.T, dir string) bool {
	t.Helper()
	alone, err := os.Open(filepath.Join(dir, "alone"))
	if err != nil {
		t.Fatal(err)
	}
	defer alone.Close()
	return syscall.Flock(int(alone.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil
}

// awaitIdle waits until no job in dir works.
func awaitIdle(t *testing.T, dir string) {
	t.Helper()
	for deadline := time.Now().Add(testTimeout); time.Now().Before(deadline); pollPause() {
		if !isWorking(t, dir) {
			return
		}
	}
	t.Fatal("the job is still running")
}

// testServer is a real server and its address.
type testServer struct {
	backend string
	address string // host:port
	scheme  string
	stop    func()
	restart func(t testing.TB)
}

// flags returns the flags for the server, or for the proxy at via.
func (s testServer) flags(via string, more ...string) []string {
	if via == "" {
		via = s.address
	}
	return append([]string{"--backend", s.backend, "--server", s.scheme + "://" + via, "--lock", "nightly"}, more...)
}

func (s testServer) kind(t testing.TB) connect.Backend {
	t.Helper()
	k, err := connect.Find(s.backend)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func startNATS(t testing.TB) testServer {
	t.Helper()
	server, err := local.StartNATS(t.Context(), local.NATSConfig{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := server.Stop(); err != nil {
			t.Error(err)
		}
	})
	return testServer{
		backend: "nats", address: strings.TrimPrefix(server.URL(), "nats://"), scheme: "nats", stop: server.Shutdown,
		restart: func(t testing.TB) {
			t.Helper()
			if err := server.Start(context.Background()); err != nil {
				t.Fatal(err)
			}
		},
	}
}

func eachServer(t *testing.T, f func(t *testing.T, s testServer)) {
	slow.Test(t)
	t.Run("nats", func(t *testing.T) { f(t, startNATS(t)) })
	t.Run("dynamodb", func(t *testing.T) { f(t, startDynamoDB(t)) })
}

// work is the end of a command line that runs a job of the given kind.
func work(dir, how string) []string { return []string{"--", os.Args[0], jobArgument, dir, how} }

// longTTL never expires within a test.
const longTTL = "--ttl=1h"

// shortTTL expires within a test. A tenth of it is the margin for a busy host.
const shortTTL = "--ttl=5s"
