package faketime

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/lockproof/lockproof/internal/live/child"
	"github.com/lockproof/lockproof/internal/slow"
)

// skipped runs the rest of a test in a new process under a Skipper. It returns true in that process.
func skipped(t *testing.T, env ...string) bool {
	t.Helper()
	if Skipping() {
		return true
	}
	testClock(t)
	if err := CanSkip(); err != nil && strings.Contains(err.Error(), "SYS_PTRACE") {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute) // what is not skipped lasts for hours
	defer cancel()
	cmd := exec.CommandContext(ctx, os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=0")
	cmd.Env = append(os.Environ(), env...)
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	cmd.WaitDelay = time.Second
	ended := make(chan error)
	if _, err := StartSkipper(cmd, func(err error) { ended <- err }); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; err != nil {
		t.Error(err)
	}
	return false
}

// forward is FastForward with further tries after ErrOvertaken, as its documentation suggests.
func forward(f func()) (err error) {
	for range 3 {
		if err = FastForward(f); !errors.Is(err, ErrOvertaken) {
			break
		}
	}
	return err
}

// late is how far a program may fall behind by real delays. An overtaken event is late by an hour.
const late = 10 * time.Minute

// Each way of waiting lasts for its time, also across a pause, and with a wrong wall clock.
func TestWaitsAreSkipped(t *testing.T) {
	program := os.Getenv("WAITS")
	if !Skipping() {
		program = compile(t, "waits.c")
	}
	if !skipped(t, "WAITS="+program) {
		return
	}
	for _, offset := range []time.Duration{0, TrialOffset, -TrialOffset} {
		c, err := New()
		if err := errors.Join(err, c.Set(offset)); err != nil {
			t.Fatal(err)
		}
		var output bytes.Buffer
		err = forward(func() {
			output.Reset()
			cmd := exec.Command("sh", "-c", `date +%s; exec "$0"`, program)
			cmd.Stdout = &output
			ended := make(chan error, 1)
			from := time.Now().Add(-2 * time.Second)
			if err := c.Start(cmd, func(err error) { ended <- err }); err != nil {
				t.Fatal(err)
			}
			for _, s := range []os.Signal{syscall.SIGSTOP, syscall.SIGCONT} {
				time.Sleep(10 * time.Minute)
				_ = cmd.Process.Signal(s)
			}
			var seconds int64
			if err := <-ended; err != nil {
				t.Error(err)
			}
			if _, err := fmt.Fscanln(&output, &seconds); err != nil || !Shows(time.Unix(seconds, 0), offset, from, from.Add(late)) {
				t.Errorf("offset %s: the program began at %s; %v", offset, time.Unix(seconds, 0), err)
			}
		})
		if err != nil || output.Len() > 0 {
			t.Errorf("offset %s: %v\n%s", offset, err, &output)
		}
	}
}

func TestRuntimesAreSkipped(t *testing.T) {
	slow.Test(t)
	if !skipped(t) {
		return
	}
	for _, command := range [][]string{
		{"python3", "-c", "import threading; threading.Event().wait(600)"},
		{"node", "-e", "setTimeout(() => {}, 600000)"},
	} {
		if _, err := exec.LookPath(command[0]); err != nil {
			continue
		}
		var runErr error
		began := time.Now()
		err := forward(func() { runErr = exec.Command(command[0], command[1:]...).Run() })
		if err := errors.Join(err, runErr); err != nil || time.Since(began) < 10*time.Minute {
			t.Errorf("%s: %v after %s", command[0], err, time.Since(began))
		}
	}
}

// Nothing is skipped while a thread computes, or outside FastForward.
func TestOnlySleepIsSkipped(t *testing.T) {
	if !skipped(t) {
		return
	}
	timer := time.AfterFunc(time.Hour, func() {}) // Stop of a NewTimer is true until its channel is read
	time.Sleep(20 * time.Millisecond)
	err := FastForward(func() {
		for began := time.Now(); time.Since(began) < 100*time.Millisecond; {
			_ = os.Getpid()
		}
	})
	if fired := !timer.Stop(); fired || err != nil {
		t.Errorf("the timer has fired: %t; %v", fired, err)
	}
}

// wantPrompt sends 20 messages of two bytes, an hour apart, and checks that no jump overtakes one.
func wantPrompt(t *testing.T, w io.Writer, r io.Reader, answer func()) {
	t.Helper()
	var worst time.Duration
	err := forward(func() {
		worst = 0
		for range 20 {
			arrived := make(chan time.Time, 1)
			go func() {
				_, _ = io.ReadFull(r, make([]byte, 2))
				arrived <- time.Now()
				answer()
			}()
			sent := time.Now()
			_, _ = io.WriteString(w, "a")
			_, _ = io.WriteString(w, "b")
			time.Sleep(time.Hour)
			worst = max(worst, (<-arrived).Sub(sent))
		}
	})
	if err != nil || worst > late {
		t.Errorf("a message took %s; %v", worst, err)
	}
}

// Nagle's rule holds the second byte back until the receiver's delayed acknowledgment, which takes 40 ms of real time.
func TestJumpWaitsForTCP(t *testing.T) {
	if !skipped(t) {
		return
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	client, dialErr := net.Dial("tcp", listener.Addr().String())
	server, acceptErr := listener.Accept()
	if err := errors.Join(dialErr, acceptErr); err != nil {
		t.Fatal(err)
	}
	for _, ends := range [][2]net.Conn{{client, server}, {server, client}} {
		_ = ends[0].(*net.TCPConn).SetNoDelay(false)
		wantPrompt(t, ends[0], ends[1], func() {
			_, _ = io.WriteString(ends[1], "z") // so that the receiver takes the connection for an interactive one
			_, _ = ends[0].Read(make([]byte, 1))
		})
	}
}

// A server's own timer makes it send, while nothing else runs. TCP_CORK holds the data back for 200 ms of real time.
func TestJumpWaitsForProgramThatServerWakes(t *testing.T) {
	if !skipped(t) {
		return
	}
	var output []byte
	var runErr error
	err := forward(func() {
		announcer := exec.Command(os.Args[0], "announce")
		stdout, pipeErr := announcer.StdoutPipe()
		if err := errors.Join(pipeErr, announcer.Start()); err != nil {
			t.Fatal(err)
		}
		address, _ := bufio.NewReader(stdout).ReadString('\n')
		client := exec.Command(os.Args[0], "listen-in")
		client.Env = append(os.Environ(), child.NewFamily().Variable(), "SERVER="+strings.TrimSpace(address))
		output, runErr = client.Output()
		runErr = errors.Join(runErr, announcer.Wait())
	})
	if err := errors.Join(err, runErr); err != nil || len(output) > 0 {
		t.Errorf("%v\n%s", err, output)
	}
}

// announce sends the time to one client every 25 s.
func announce() {
	listener, _ := net.Listen("tcp", "127.0.0.1:0")
	fmt.Println(listener.Addr())
	conn, _ := listener.Accept()
	raw, _ := conn.(*net.TCPConn).SyscallConn()
	_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_CORK, 1) })
	for range 4 {
		time.Sleep(25 * time.Second)
		fmt.Fprintln(conn, time.Now().Unix())
	}
}

// listenIn reads the lines of announce, and prints those that have come late.
func listenIn() {
	conn, _ := net.Dial("tcp", os.Getenv("SERVER"))
	var sent int64
	for in := bufio.NewScanner(conn); in.Scan(); {
		if _, err := fmt.Sscan(in.Text(), &sent); err != nil || time.Now().Unix()-sent > 20 {
			fmt.Println(time.Now().Unix()-sent, "s late", err)
		}
	}
}

func TestJumpWaitsForTerminal(t *testing.T) {
	if !skipped(t) {
		return
	}
	ours, theirs, err := child.OpenTerminal(new(exec.Cmd))
	if err != nil {
		t.Fatal(err)
	}
	for range 5 {
		wantPrompt(t, theirs, bufio.NewReader(ours), func() {})
	}
}

// A thread of the kernel delivers a terminal's output some time after the write. On an idle host, it is too quick for
// the test above to notice.
func TestTerminalIsFlushedBeforeJump(t *testing.T) {
	ours, theirs, err := child.OpenTerminal(new(exec.Cmd))
	if err != nil {
		t.Fatal(err)
	}
	defer ours.Close()
	defer theirs.Close()
	master := int(ours.Fd())
	tr := transit{terminals: []unix.PollFd{{Fd: int32(master)}}}
	for i := range 1000 {
		if _, err := theirs.WriteString("x"); err != nil {
			t.Fatal(err)
		}
		empty := tr.isEmpty(nil)
		if n, err := unix.IoctlGetInt(master, unix.TIOCINQ); err != nil || empty && n == 0 {
			t.Fatalf("write %d counts as delivered, but cannot be read yet; %v", i, err)
		}
		if _, err := ours.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestWhatCannotBeSkippedIsReported(t *testing.T) {
	address := os.Getenv("OUTSIDE")
	if !Skipping() {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		address = listener.Addr().String()
	}
	if !skipped(t, "OUTSIDE="+address) {
		return
	}
	run := func(command ...string) error {
		return forward(func() {
			program := exec.Command(command[0], command[1:]...)
			program.Env = append(os.Environ(), child.NewFamily().Variable(), "DIR="+t.TempDir())
			_ = program.Run()
		})
	}
	for program, want := range map[string]string{
		"socket-timeout": "uses the socket option SO_RCVTIMEO",
		"dial":           "connects to " + address,
		"heartbeat-file": "/heartbeat, which has the host's",
		"send-timerfd":   "may be a timerfd",
		"uptime":         "may take the time from /proc/uptime",
	} {
		if err := run(os.Args[0], program); !errors.Is(err, ErrNotSkipped) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v", program, err)
		}
	}
	if err := run(os.Args[0], "old-file"); err != nil {
		t.Error(err)
	}
	if err := run("true"); err != nil {
		t.Errorf("the problem has outlasted its process: %v", err)
	}
	// A process that has set a timer before FastForward still has it.
	programs["socket-timeout"]()
	if err := run("true"); !errors.Is(err, ErrNotSkipped) {
		t.Errorf("got %v", err)
	}
}

// The holder of a file's lock may be on another clock.
func TestJumpWaitsForFileLock(t *testing.T) {
	path := os.Getenv("LOCKED")
	if !Skipping() {
		path = filepath.Join(t.TempDir(), "lock")
	}
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_CREAT|unix.O_CLOEXEC, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	if !Skipping() {
		_ = unix.Flock(fd, unix.LOCK_EX)
		go func() {
			defer unix.Close(fd)
			for _, err := os.Stat(path + ".wanted"); err != nil && t.Context().Err() == nil; _, err = os.Stat(path + ".wanted") {
				time.Sleep(200 * time.Millisecond)
			}
		}()
	}
	if !skipped(t, "LOCKED="+path) {
		return
	}
	timer := time.AfterFunc(30*time.Second, func() {})
	err = FastForward(func() {
		_ = os.WriteFile(path+".wanted", nil, 0o600)
		_ = unix.Flock(fd, unix.LOCK_EX)
	})
	if fired := !timer.Stop(); fired || err != nil {
		t.Errorf("the timer has fired: %t; %v", fired, err)
	}
}

// readTwice reads a file, and does so again after a minute.
func readTwice(path string) {
	_, _ = os.ReadFile(path)
	time.Sleep(time.Minute)
	_, _ = os.ReadFile(path)
}

func init() {
	programs["announce"] = announce
	programs["listen-in"] = listenIn
	programs["uptime"] = func() { readTwice("/proc/uptime") }
	programs["old-file"] = func() { readTwice("faketime.go"); readTwice("/proc/self/status") }
	programs["heartbeat-file"] = func() {
		_ = os.WriteFile(os.Getenv("DIR")+"/heartbeat", nil, 0o600)
		readTwice(os.Getenv("DIR") + "/heartbeat")
	}
	programs["send-timerfd"] = func() {
		ends, _ := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
		fd, _ := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, 0)
		_ = unix.TimerfdSettime(fd, 0, &unix.ItimerSpec{Value: unix.Timespec{Sec: 600}}, nil)
		_ = unix.Sendmsg(ends[0], []byte{0}, unix.UnixRights(fd), nil, 0)
		_ = unix.Close(fd)
		time.Sleep(time.Hour)
	}
	programs["dial"] = func() { _, _ = net.Dial("tcp", os.Getenv("OUTSIDE")) }
	programs["socket-timeout"] = func() {
		fd, _ := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
		_ = unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Sec: 1})
	}
}

func TestStallsLeaveSkippedTimeOut(t *testing.T) {
	origin := time.Now().Add(-time.Minute)
	span := func(from, to time.Duration) Span { return Span{origin.Add(from), origin.Add(to)} }
	const s, h = time.Second, time.Hour
	in := session{lastJump: origin.Add(9 * s), stretches: []stretch{{span(1*s, 3*s), 0}, {span(5*s, 7*s), h}}}
	got := in.convert(Delays{Stalls: []Span{span(2*s, 6*s), span(7*s, 8*s), span(10*s, 11*s)}}, 2*h)
	want := []Span{span(2*s, 3*s), span(h+5*s, h+6*s), span(2*h+10*s, 2*h+11*s)}
	if diff := cmp.Diff(want, got.Stalls); diff != "" {
		t.Error(diff)
	}
}
