//go:build unix

package main

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// The watcher is the process between lockrun and the job:
//
//	lockrun ── watcher ── first process ── ...
//	              └────── orphans of the job (Linux)
//
// The watcher kills the job when its deadline passes or lockrun hangs up, and
// lockrun kills the job when the watcher dies. The three are in different
// process groups, so no signal to a group reaches two of them.
//
// They exchange gob values on a socket. The watcher sends its clock reading.
// lockrun sends a startRequest, and then a new deadline after each renewal. The
// watcher sends a startReply, and then reports.

// Arguments with which lockrun starts itself.
const (
	watchArgument       = "__watch" // followed by the descriptor of the socket
	placeholderArgument = "__placeholder"
)

type startRequest struct {
	Path      string
	Args, Env []string
	Deadline  time.Duration // on the watcher's clock
}

type startReply struct {
	PID   int    // of the first process; 0 if it was not started
	Error string // why it was not
	Code  int    // the exit code for Error
}

// report is a change in the state of the job.
type report struct {
	Status  syscall.WaitStatus // of the first process, unless Gone is set
	Gone    bool               // no process is left; this is the last report
	Expired bool               // with Gone: the job was killed at its deadline
}

// runInternal runs the watcher or a placeholder if args ask for one, and reports
// whether they do.
func runInternal(args []string) bool {
	switch {
	case len(args) == 1 && args[0] == placeholderArgument:
		_, _ = io.Copy(io.Discard, os.Stdin)
		return true
	case len(args) == 2 && args[0] == watchArgument:
		fd, err := strconv.Atoi(args[1])
		if err != nil {
			return false
		}
		syscall.CloseOnExec(fd)
		watch(os.NewFile(uintptr(fd), "lockrun"))
		return true
	}
	return false
}

// watch runs one job. Its goroutines end with the process. A failed write means
// that lockrun is gone, which the next read notices.
func watch(conn io.ReadWriter) {
	runtime.LockOSThread() // Linux sends the parent-death signal when the forking thread ends
	var rt lock.SystemRuntime
	lockrun := os.Getppid()
	lockrunGroup, _ := syscall.Getpgid(lockrun)
	relaySignals(lockrun)
	in, out := gob.NewDecoder(conn), gob.NewEncoder(conn)
	var request startRequest
	if out.Encode(rt.Now()) != nil || in.Decode(&request) != nil {
		return
	}
	first, err := spawn(request)
	if err != nil {
		_ = out.Encode(startReply{Error: err.Error(), Code: exitCode(err)})
		return
	}
	signal.Ignore(syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU) // not earlier: the job would inherit it
	_ = out.Encode(startReply{PID: first})

	processes := tree{watcher: os.Getpid(), first: first, lockrunGroup: lockrunGroup}
	var expired atomic.Bool
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		reap(first, out)
		repeat(nil, processes.orphansGone)
		_ = out.Encode(report{Gone: true, Expired: expired.Load()})
	}()
	expired.Store(awaitDeadline(request.Deadline, in))
	repeat(gone, func() bool { // a process may fork during the scan
		processes.signal(syscall.SIGKILL)
		return false
	})
}

// relaySignals forwards to lockrun the signals that the job sends to its parent.
func relaySignals(lockrun int) {
	signals := make(chan os.Signal, signalBuffer)
	notify(signals, append(termSignals(), syscall.SIGUSR1, syscall.SIGUSR2)...)
	go func() {
		for s := range signals {
			if os.Getppid() == lockrun {
				_ = syscall.Kill(lockrun, s.(syscall.Signal))
			}
		}
	}()
}

// spawn starts the job's first process in the group that the watcher has led so
// far, after moving the watcher to a new one. The group's ID thus cannot be
// reused while the watcher lives, and the job is not a group leader, which could
// not call setsid. Only a group with a member can be joined, so each of the two
// has a placeholder for the moment.
func spawn(request startRequest) (pid int, err error) {
	if err := adoptOrphans(); err != nil {
		return 0, err
	}
	_, stopOld, err := startPlaceholder(os.Getpid())
	if err != nil {
		return 0, err
	}
	defer stopOld()
	newGroup, stopNew, err := startPlaceholder(0)
	if err != nil {
		return 0, err
	}
	err = syscall.Setpgid(0, newGroup)
	stopNew()
	if err != nil {
		return 0, fmt.Errorf("change the watcher's process group: %w", err)
	}
	if (lock.SystemRuntime{}).Now() >= request.Deadline {
		return 0, &exitError{exitLost, errors.New("the lease expired before the command could start")}
	}
	attr := &syscall.SysProcAttr{Setpgid: true, Pgid: os.Getpid()}
	dieWithParent(attr)
	pid, err = syscall.ForkExec(request.Path, request.Args, &syscall.ProcAttr{Env: request.Env, Files: []uintptr{0, 1, 2}, Sys: attr})
	if err != nil {
		return 0, commandError(fmt.Errorf("run %s: %w", request.Path, err))
	}
	return pid, nil
}

// startPlaceholder starts an idle process in a group, or in a new one if group is 0.
func startPlaceholder(group int) (pid int, stop func(), err error) {
	cmd := selfCommand(group, placeholderArgument)
	if _, err = cmd.StdinPipe(); err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return 0, nil, fmt.Errorf("create a process group: %w", err)
	}
	return cmd.Process.Pid, func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}, nil
}

// reap reports the state of the first process, and returns when the watcher has
// no child left. On Linux it then has no descendant either.
func reap(first int, out *gob.Encoder) {
	for {
		pid, status, err := waitChild(-1)
		if err != nil {
			return
		}
		if pid == first {
			_ = out.Encode(report{Status: status})
			if !status.Stopped() {
				first = 0 // the ID may be reused
			}
		}
	}
}

// awaitDeadline returns true when the deadline passes, which each value from in
// replaces with a later one, or false when in ends.
func awaitDeadline(first time.Duration, in *gob.Decoder) bool {
	var deadline atomic.Int64
	deadline.Store(int64(first))
	connected, hangUp := context.WithCancel(context.Background())
	go func() {
		defer hangUp()
		var next time.Duration
		for in.Decode(&next) == nil {
			deadline.Store(int64(next))
		}
	}()
	var rt lock.SystemRuntime
	for {
		left := time.Duration(deadline.Load()) - rt.Now()
		if left <= 0 {
			return true
		}
		if rt.Sleep(connected, left) != nil {
			return false
		}
	}
}

// repeat calls try until it returns true or done is closed. It pauses for a tenth
// of the time spent so far, up to a second, so that it reacts quickly at first
// and does not spin on a process that cannot be killed.
func repeat(done <-chan struct{}, try func() bool) {
	for began := time.Now(); !try(); {
		select {
		case <-done:
			return
		case <-time.After(min(time.Since(began)/10, time.Second)):
		}
	}
}

// watcher is lockrun's handle on the watcher process.
type watcher struct {
	process     *os.Process
	exited      chan struct{} // closed when the process has been reaped
	killOrphans func()        // kills what lockrun inherited from a watcher that died
	conn        *os.File
	in          *gob.Decoder
	out         *gob.Encoder
	clockOffset time.Duration // its clock minus ours, slightly underestimated
}

// watcherName is what ps shows. It does not contain "lockrun", so that
// "pkill -9 -f lockrun" leaves the watcher to kill the job.
const watcherName = "lease-watcher"

// selfCommand returns a command that runs this program in a process group, or in
// a new one if group is 0.
func selfCommand(group int, args ...string) *exec.Cmd {
	cmd := &exec.Cmd{
		Path:        "/proc/self/exe", // this version, even if another has been installed since
		Args:        append([]string{watcherName}, args...),
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true, Pgid: group},
	}
	if runtime.GOOS != "linux" {
		cmd.Path, cmd.Err = os.Executable()
		cmd.Args[0] = cmd.Path // some systems find the executable by it
	}
	return cmd
}

// startWatcher starts a watcher, which the caller must stop. No other process may
// be started meanwhile: it would inherit the socket.
func startWatcher() (*watcher, error) {
	if err := adoptOrphans(); err != nil {
		return nil, err
	}
	// ExtraFiles would replace descriptor 3, which may be meant for the job.
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return nil, fmt.Errorf("start the watcher: %w", err)
	}
	syscall.CloseOnExec(pair[0])
	conn := os.NewFile(uintptr(pair[0]), "watcher")
	w := &watcher{
		exited: make(chan struct{}), killOrphans: orphanKiller(),
		conn: conn, in: gob.NewDecoder(conn), out: gob.NewEncoder(conn),
	}
	cmd := selfCommand(0, watchArgument, strconv.Itoa(pair[1]))
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	err = cmd.Start()
	_ = syscall.Close(pair[1])
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("start the watcher: %w", err)
	}
	w.process = cmd.Process
	go w.keepRunning()
	var now time.Duration
	if err := w.in.Decode(&now); err != nil {
		w.stop()
		return nil, fmt.Errorf("the watcher did not start: %w", err)
	}
	// It read its clock before we read ours, so clockOffset is too small, and it will
	// kill a little too early rather than too late.
	w.clockOffset = now - lock.SystemRuntime{}.Now()
	return w, nil
}

// keepRunning continues the watcher whenever it is stopped, until it exits.
func (w *watcher) keepRunning() {
	defer close(w.exited)
	for {
		if _, status, err := waitChild(w.process.Pid); err != nil || !status.Stopped() {
			return
		}
		_ = w.process.Signal(syscall.SIGCONT)
	}
}

// waitChild waits until a child, or any child if which is -1, stops or exits.
func waitChild(which int) (pid int, status syscall.WaitStatus, err error) {
	for {
		if pid, err = syscall.Wait4(which, &status, syscall.WUNTRACED, nil); !errors.Is(err, syscall.EINTR) {
			return pid, status, err
		}
	}
}

// killAt moves the job's deadline to a later time, by our clock.
func (w *watcher) killAt(at time.Duration) {
	_ = w.out.Encode(at + w.clockOffset) // fails only if the job is being killed anyway
}

// killNow makes the watcher kill the job. Its reports can still be read.
func (w *watcher) killNow() { _ = syscall.Shutdown(int(w.conn.Fd()), syscall.SHUT_WR) }

// alive reports whether the watcher's process ID is still its own.
func (w *watcher) alive() bool {
	select {
	case <-w.exited:
		return false
	default:
		return true
	}
}

// stop ends a watcher that has nothing left to do.
func (w *watcher) stop() {
	if w.alive() {
		_ = w.process.Kill()
	}
	<-w.exited
	_ = w.conn.Close()
}
