//go:build unix

package live

import (
	"os/exec"
	"syscall"
)

// CanStop reports whether processes can be paused on this system.
const CanStop = true

const (
	kill   = syscall.SIGKILL
	stop   = syscall.SIGSTOP
	resume = syscall.SIGCONT
)

// setProcessGroup gives the process its own group, so that our signals reach its children and the
// terminal's interrupt does not.
func setProcessGroup(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} }

// signal sends a signal to the group. Nothing happens if it is gone.
func (p *Process) signal(s syscall.Signal) { _ = syscall.Kill(-p.PID(), s) }
