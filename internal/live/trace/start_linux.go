//go:build linux && (amd64 || arm64)

package trace

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// Available returns nil if programs can be traced on this host, and otherwise the reason. The first call tries it.
func Available() error { return trial() }

var trial = sync.OnceValue(func() error {
	var seen atomic.Bool
	rule := Rule{Call: unix.SYS_CHDIR, Enter: func(t *Thread) { seen.Store(t.Text(t.Call.Args[0]) == "/") }}
	ended := make(chan error, 1)
	err := Start(new(exec.Cmd), func(err error) { ended <- err }, Hook{Rules: []Rule{rule}})
	if err == nil {
		err = <-ended
	}
	if err == nil && !seen.Load() {
		err = errors.New("the arguments of a call cannot be read")
	}
	if err != nil {
		return fmt.Errorf("this kernel or container does not allow tracing with ptrace and seccomp (%w)", err)
	}
	return nil
})

// Start starts cmd, which must have no ExtraFiles, and traces it with the given hooks. Unless Start fails, it calls
// ended once the program has exited, with nil for status 0; the caller must not call cmd.Wait. Descendants are traced
// until they exit, and are killed if this process dies.
func Start(cmd *exec.Cmd, ended func(error), hooks ...Hook) error {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("socketpair", err)
	}
	ours := os.NewFile(uintptr(pair[0]), "launcher")
	theirs := os.NewFile(uintptr(pair[1]), "tracer")
	defer ours.Close()
	viaLauncher(cmd, theirs)
	t := newTracer(hooks)
	attached := make(chan error)
	go t.run(cmd, attached)
	err = <-attached
	_ = theirs.Close() // the child has its own copy
	if err != nil {
		return err
	}
	wait := func() error {
		status := <-t.exited
		_ = cmd.Wait() // the tracer has taken the status, so this only waits for the output
		return exitError(status)
	}
	if err := awaitLaunch(ours, compile(t.rules)); err != nil {
		_ = wait() // err says more
		return err
	}
	go func() { ended(wait()) }()
	return nil
}

// exitError returns an error in the words of exec.ExitError, or nil for status 0.
func exitError(status unix.WaitStatus) error {
	switch {
	case status.Signaled():
		return fmt.Errorf("signal: %v", status.Signal())
	case status.ExitStatus() != 0:
		return fmt.Errorf("exit status %d", status.ExitStatus())
	}
	return nil
}

// Only a process itself can install a filter, and Go runs no code between fork and exec. So the child first runs
// this executable again, as a launcher: it waits for the tracer, installs the filter, and executes the program.
const (
	launcherName = "lockproof-launcher" // its os.Args[0]
	tracerSocket = 3                    // the first of exec.Cmd.ExtraFiles
	// hidden is put before LD_PRELOAD, which is meant for the program alone.
	hidden = "LOCKPROOF_LAUNCHER_"
)

// Initialization runs on the main thread, which is the one that is traced.
func init() {
	if len(os.Args) < 2 || os.Args[0] != launcherName {
		return
	}
	socket := os.NewFile(tracerSocket, "tracer")
	if err := launch(socket, os.Args[1], os.Args[2:]); err != nil {
		_, _ = socket.WriteString(err.Error()) // the tracer may have gone
		unix.Exit(1)
	}
	unix.Exit(0)
}

// viaLauncher changes cmd so that it starts the launcher.
func viaLauncher(cmd *exec.Cmd, socket *os.File) {
	cmd.Args = append([]string{launcherName, cmd.Path}, cmd.Args...)
	cmd.Path = "/proc/self/exe"
	cmd.ExtraFiles = []*os.File{socket}
	cmd.Env = cmd.Environ()
	for i, variable := range cmd.Env {
		if strings.HasPrefix(variable, "LD_PRELOAD=") {
			cmd.Env[i] = hidden + variable
		}
	}
}

// awaitLaunch sends the filter to the launcher, and waits until that has executed the program or failed to.
func awaitLaunch(socket *os.File, f filter) error {
	if err := f.send(socket); err != nil {
		return err
	}
	failure, err := io.ReadAll(socket)
	if len(failure) > 0 {
		return errors.New(string(failure))
	}
	return err
}

// launch executes a program under the filter that the tracer sends. Without a path it only makes one call, as a trial.
func launch(socket *os.File, path string, args []string) error {
	f, err := receiveFilter(socket)
	if err != nil {
		return err
	}
	unix.CloseOnExec(tracerSocket)
	if err := f.install(); err != nil {
		return os.NewSyscallError("seccomp", err)
	}
	if path == "" {
		return unix.Chdir("/")
	}
	env := os.Environ()
	for i := range env {
		env[i] = strings.TrimPrefix(env[i], hidden)
	}
	return &os.PathError{Op: "exec", Path: path, Err: unix.Exec(path, args, env)}
}
