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

// Set does nothing on this system.
func (Mark) Set(int) {}

func (Mark) isOn(int) bool { return false }
