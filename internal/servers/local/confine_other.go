//go:build !linux

package local

import "os/exec"

// confine does nothing on systems without Landlock.
func confine(*exec.Cmd, string) {}
