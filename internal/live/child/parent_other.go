//go:build !linux

package child

import (
	"os/exec"
	"syscall"
)

// dieWithParent does nothing here: the child watches its standard input.
func dieWithParent(*exec.Cmd) {}

// SetParentDeathSignal does nothing here.
func SetParentDeathSignal(*exec.Cmd, syscall.Signal) {}

// OwnGroup does nothing here.
func OwnGroup(*exec.Cmd) {}
