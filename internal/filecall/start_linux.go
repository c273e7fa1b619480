//go:build linux && (amd64 || arm64)

package filecall

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Available returns nil if programs can be traced on this host, and otherwise the reason. The first call tries it.
func Available() error { return trial() }

var trial = sync.OnceValue(func() error {
	var seen atomic.Bool
	handle := func(c *Call) {
		if _, ok := c.Run(); ok {
			seen.Store(true)
		}
	}
	ended := make(chan error, 1)
	err := Start(new(exec.Cmd), "/", handle, func(err error) { ended <- err })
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

// Start starts cmd, which must have no ExtraFiles, and passes its calls in the absolute directory dir to handle. Unless
// Start fails, it calls ended once the program has exited, with nil for status 0; the caller must not call cmd.Wait.
// Descendants are traced until they exit, and are killed if this process dies.
func Start(cmd *exec.Cmd, dir string, handle Handler, ended func(error)) error {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return err
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("socketpair", err)
	}
	ours, theirs := os.NewFile(uintptr(pair[0]), "launcher"), os.NewFile(uintptr(pair[1]), "tracer")
	defer ours.Close()
	viaLauncher(cmd, theirs)
	t := &tracer{dir: dir, handle: handle, calls: map[thread]*activeCall{}, exited: make(chan unix.WaitStatus, 1)}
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
	if err := awaitLaunch(ours); err != nil {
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
	if err := launch(os.Args[1], os.Args[2:]); err != nil {
		_, _ = unix.Write(tracerSocket, []byte(err.Error()))
		unix.Exit(1)
	}
	unix.Exit(0)
}

// viaLauncher changes cmd so that it starts the launcher.
func viaLauncher(cmd *exec.Cmd, socket *os.File) {
	cmd.Args = append([]string{launcherName, cmd.Path}, cmd.Args...)
	cmd.Path, cmd.Env, cmd.ExtraFiles = "/proc/self/exe", cmd.Environ(), []*os.File{socket}
	for i, variable := range cmd.Env {
		if strings.HasPrefix(variable, "LD_PRELOAD=") {
			cmd.Env[i] = hidden + variable
		}
	}
}

// awaitLaunch lets the launcher go on, and waits until it has executed the program or failed to.
func awaitLaunch(socket *os.File) error {
	if _, err := socket.Write([]byte{0}); err != nil {
		return err
	}
	failure, err := io.ReadAll(socket)
	if len(failure) > 0 {
		return errors.New(string(failure))
	}
	return err
}

// launch executes a program under the filter. Without a path it only makes one call, as a trial.
func launch(path string, args []string) error {
	if n, _ := unix.Read(tracerSocket, make([]byte, 1)); n != 1 {
		return errors.New("the tracer has gone")
	}
	unix.CloseOnExec(tracerSocket)
	if err := installFilter(); err != nil {
		return os.NewSyscallError("seccomp", err)
	}
	if path == "" {
		return unix.Access("/", unix.F_OK)
	}
	env := os.Environ()
	for i := range env {
		env[i] = strings.TrimPrefix(env[i], hidden)
	}
	return &os.PathError{Op: "exec", Path: path, Err: unix.Exec(path, args, env)}
}

// installFilter makes this thread and its descendants stop for their tracer at each call that has a signature.
func installFilter() error {
	const numberOffset, archOffset = 0, 4 // in struct seccomp_data
	const load, ifEqual, result = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ, unix.BPF_RET
	allow := unix.SockFilter{Code: result, K: unix.SECCOMP_RET_ALLOW}
	code := []unix.SockFilter{
		{Code: load, K: archOffset},
		{Code: ifEqual, K: auditArch, Jt: 1},
		allow,
		{Code: load, K: numberOffset},
	}
	on := func(number uint64, action uint32) {
		code = append(code, unix.SockFilter{Code: ifEqual, K: uint32(number), Jf: 1}, unix.SockFilter{Code: result, K: action})
	}
	// A ring would hide the calls. Runtimes do without one, as they must on older kernels and in containers.
	on(unix.SYS_IO_URING_SETUP, unix.SECCOMP_RET_ERRNO|uint32(unix.ENOSYS))
	for number := range signatures() {
		on(number, unix.SECCOMP_RET_TRACE)
	}
	code = append(code, allow)
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	program := &unix.SockFprog{Len: uint16(len(code)), Filter: &code[0]}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(program))); errno != 0 {
		return errno
	}
	return nil
}
