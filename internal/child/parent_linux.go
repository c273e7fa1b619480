package child

import (
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

// dieWithParent sets the parent-death signal to SIGKILL unless cmd already has one.
func dieWithParent(cmd *exec.Cmd) {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	if cmd.SysProcAttr.Pdeathsig == 0 {
		cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	}
}

// SetParentDeathSignal sets the signal that the child gets instead of SIGKILL when this
// process dies, so that it can clean up.
func SetParentDeathSignal(cmd *exec.Cmd, signal syscall.Signal) {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Pdeathsig = signal
}

// Set marks a process that has just started. Linux has ignored RLIMIT_LOCKS since 2.4.25; see getrlimit(2).
func (m Mark) Set(pid int) {
	_ = unix.Prlimit(pid, unix.RLIMIT_LOCKS, &unix.Rlimit{Cur: uint64(m), Max: unix.RLIM_INFINITY}, nil) // it still has the variable
}

func (m Mark) isOn(pid int) bool {
	var limit unix.Rlimit
	return unix.Prlimit(pid, unix.RLIMIT_LOCKS, nil, &limit) == nil && limit.Cur == uint64(m)
}
