//go:build !unix

package live

import (
	"os"
	"os/exec"
)

// CanStop reports whether processes can be paused on this system.
const CanStop = false

var kill, stop, resume = os.Kill, os.Signal(nil), os.Signal(nil)

func setProcessGroup(*exec.Cmd) {}

func (p *Process) findGroups() []int { return []int{p.PID()} }

// Group returns no processes on this system.
func (p *Process) Group() []int { return nil }

func (p *Process) signal(s os.Signal) {
	if s != nil {
		_ = p.cmd.Process.Signal(s)
	}
}

func (p *Process) freeze() {}
