//go:build !unix

package local

import "os/exec"

// withoutRoot does nothing on systems without a root user.
func withoutRoot(*exec.Cmd, string, ...string) error { return nil }

func giveTo(*exec.Cmd, string) error { return nil }
