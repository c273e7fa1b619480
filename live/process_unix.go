//go:build unix

package live

import (
	"os/exec"
	"syscall"
)

// CanStop is whether processes can be stopped on this system.
const CanStop = true

const (
	kill   = syscall.SIGKILL
	stop   = syscall.SIGSTOP
	resume = syscall.SIGCONT
)

// ownGroup puts a process in a group of its own, so that a signal reaches all that it starts, and
// an interrupt from the terminal does not.
func ownGroup(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} }

// signal sends a signal to the group. Nothing happens if it is gone.
func (p *Process) signal(s syscall.Signal) { _ = syscall.Kill(-p.PID(), s) }
