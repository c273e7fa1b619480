//go:build !unix && !lite

package servers

import "os/exec"

// withoutRoot does nothing where there is no root.
func withoutRoot(*exec.Cmd, string, ...string) error { return nil }
