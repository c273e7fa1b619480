package child

import (
	"os/exec"
	"syscall"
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

// OwnGroup makes cmd the leader of a new process group, so that it gets no signals from the terminal.
func OwnGroup(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} }
