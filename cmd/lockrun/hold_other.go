//go:build !unix

package main

import (
	"context"
	"errors"
	"os"
)

// hold refuses: elsewhere there are neither process groups nor signals to end a job with.
func hold(context.Context, options, func(format string, args ...any)) (ending, error) {
	return ending{}, errors.New("lockrun needs process groups and signals, which this system does not have; use package lock in a program")
}

func runInternal([]string) bool { return false }

func (e ending) exit() { os.Exit(e.code) }
