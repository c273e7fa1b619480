package child

import (
	"errors"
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
		err = passOutputOn(fd)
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

// passOutputOn keeps a terminal from adding a carriage return to each line. The kernel can then pass output
// on in blocks, and not line by line.
func passOutputOn(fd int) error {
	settings, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	if err != nil {
		return err
	}
	settings.Oflag &^= unix.OPOST
	return unix.IoctlSetTermios(fd, unix.TCSETS, settings)
}
