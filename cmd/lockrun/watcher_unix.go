//go:build unix

package main

import (
	"encoding/gob"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"github.com/lockproof/lockproof/lock"
)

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
