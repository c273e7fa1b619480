//go:build !unix

package live

import (
	"os"
	"os/exec"
)

// CanStop is whether processes can be stopped on this system.
const CanStop = false

var kill, stop, resume = os.Kill, os.Signal(nil), os.Signal(nil)

func ownGroup(*exec.Cmd) {}

func (p *Process) signal(s os.Signal) {
	if s != nil {
		_ = p.cmd.Process.Signal(s)
	}
}
