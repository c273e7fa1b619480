package main

import (
	"fmt"
	"io"
	"time"
)

// Intervals between progress lines. They double, so that a log stays short.
const (
	firstProgressAfter = 2 * time.Second
	maxProgressGap     = time.Minute
)

// progressLines returns a function like Printf that writes a line to w only if one
// is due. It is not safe for concurrent use.
func progressLines(w io.Writer) func(format string, args ...any) {
	last, gap := time.Now(), firstProgressAfter
	return func(format string, args ...any) {
		if time.Since(last) >= gap {
			last, gap = time.Now(), min(2*gap, maxProgressGap)
			fmt.Fprintf(w, format+"\n", args...)
		}
	}
}
