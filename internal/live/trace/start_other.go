//go:build !linux || !(amd64 || arm64)

package trace

import (
	"errors"
	"os/exec"
)

// Available returns why programs cannot be traced on this system.
func Available() error { return errors.New("tracing needs Linux on amd64 or arm64") }

// Start returns the error of Available.
func Start(*exec.Cmd, func(error), ...Hook) error { return Available() }
