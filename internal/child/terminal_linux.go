package child

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// OpenTerminal returns both ends of a pseudoterminal; see pts(4). It makes cmd the leader of a session without a
// controlling terminal, as a supervisor does. With one, its exit would send SIGHUP to its children.
func OpenTerminal(cmd *exec.Cmd) (ours, theirs *os.File, err error) {
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, nil, os.NewSyscallError("open /dev/ptmx", err)
	}
	ours = os.NewFile(uintptr(fd), "/dev/ptmx")
	number, err := unix.IoctlGetUint32(fd, unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0)
	}
	if err == nil {
		theirs, err = os.OpenFile("/dev/pts/"+strconv.Itoa(int(number)), os.O_RDWR|unix.O_NOCTTY, 0)
	}
	if err != nil {
		return nil, nil, errors.Join(err, ours.Close())
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return ours, theirs, nil
}

// Guard has a process group and the marked processes killed if this process dies before it calls sweep, provided
// that there is a shell. Calling sweep kills the marked processes at once.
func (m Mark) Guard(group int) (sweep func()) {
	const script = `read -r _; kill -9 -%d; cd /proc && kill -9 $(grep -lsaE '%s|^Max file locks +%d ' [0-9]*/environ [0-9]*/limits | cut -d/ -f1)`
	guard := exec.Command("/bin/sh", "-c", fmt.Sprintf(script, group, m.Variable(), m))
	guard.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if _, err := guard.StdinPipe(); err != nil || guard.Start() != nil {
		return m.kill
	}
	return func() {
		m.kill()
		_ = guard.Process.Kill()
		_ = guard.Wait()
	}
}

// kill kills the marked processes.
func (m Mark) kill() {
	for _, pid := range m.Processes() {
		_ = syscall.Kill(pid, syscall.SIGKILL) // it may have exited
	}
}
