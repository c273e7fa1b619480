//go:build unix

package live

import (
	"os/exec"
	"slices"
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

func (p *Process) findGroups() []int {
	groups := []int{p.PID()}
	for _, id := range p.family.Members() {
		if group, err := syscall.Getpgid(id); err == nil && group != syscall.Getpgrp() && !slices.Contains(groups, group) {
			groups = append(groups, group)
		}
	}
	return groups
}

// Group returns the IDs of the program's process and of its descendants that still exist. On systems other than Linux it
// finds no descendants.
func (p *Process) Group() []int {
	return slices.DeleteFunc(p.family.Members(), func(id int) bool { return syscall.Kill(id, 0) == syscall.ESRCH })
}

// signal sends a signal to the program's groups, innermost first. Nothing happens if they are gone.
func (p *Process) signal(s syscall.Signal) {
	for _, group := range slices.Backward(p.processGroups()) {
		_ = syscall.Kill(-group, s)
	}
}

// freeze stops the program's own group at once. Finding its other groups takes so long on a busy host that the
// program would get past the moment of its fault.
func (p *Process) freeze() { _ = syscall.Kill(-p.PID(), stop) }
