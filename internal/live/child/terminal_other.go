//go:build !linux

package child

import (
	"os"
	"os/exec"
)

// OpenTerminal returns both ends of a pipe, on this system.
func OpenTerminal(_ *exec.Cmd) (ours, theirs *os.File, err error) {
	return os.Pipe()
}
