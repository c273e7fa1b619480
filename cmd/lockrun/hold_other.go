//go:build !unix

package main

import (
	"context"
	"errors"
	"os"
)

// hold fails: ending a job needs process groups and signals.
func hold(context.Context, options, func(format string, args ...any)) (exitStatus, error) {
	return exitStatus{}, errors.New("lockrun needs process groups and signals, which this system does not have; use package lock in a program")
}

func runInternal([]string) bool { return false }

func (e exitStatus) exit() { os.Exit(e.code) }
