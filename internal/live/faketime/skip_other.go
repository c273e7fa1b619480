//go:build !linux || !amd64

package faketime

import (
	"os/exec"
	"time"
)

var errNoSkipping = Unsupportedf("time can be skipped only on Linux with amd64")

// CanSkip returns why a [Skipper] does not work on this system.
func CanSkip() error { return errNoSkipping }

// A Skipper does not work on this system.
type Skipper struct{}

// StartSkipper returns the error of [CanSkip].
func StartSkipper(*exec.Cmd, func(error)) (*Skipper, error) { return nil, errNoSkipping }

// Processes returns nothing.
func (*Skipper) Processes() []int { return nil }

// Skipped returns 0.
func (*Skipper) Skipped() time.Duration { return 0 }

// Observe does nothing.
func (*Skipper) Observe(func() Delays) {}

func ask(request) (reply, error) { return reply{}, errNoSkipping }
