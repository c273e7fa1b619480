//go:build unix

package live

import (
	"os/exec"
	"slices"
	"syscall"

	"github.com/lockproof/lockproof/internal/child"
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
	// The search below reads about every process of the host, and an exploration starts hundreds of
	// adapters. So skip it for an adapter without children; p.sweep still finds any that has detached.
	if isAdapter := p.lines != nil; isAdapter && child.Alone(p.PID()) {
		return groups
	}
	for _, id := range append(child.Tree(p.PID()), p.mark.Processes()...) {
		if group, err := syscall.Getpgid(id); err == nil && group != syscall.Getpgrp() && !slices.Contains(groups, group) {
			groups = append(groups, group)
		}
	}
	return groups
}

// Group returns the IDs of the processes in the program's process groups, or none without /proc. It asks for
// the group of every process on the host, so it should not be called often.
func (p *Process) Group() []int {
	groups := p.processGroups()
	return slices.DeleteFunc(child.All(), func(id int) bool {
		group, err := syscall.Getpgid(id)
		return err != nil || !slices.Contains(groups, group)
	})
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
