package live

// This file reads what a program that speaks no protocol prints.

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
)

// ErrTooMuchOutput is the result of a program that has printed more than we take.
var ErrTooMuchOutput = errors.New("too much output")

// printLimits say how many MiB one process may print, in a line and in all.
type printLimits struct{ line, total int }

// outputLimits stop a program that prints without end. Every line must be matched against the user's
// patterns, so such a program would keep the CPUs from the other replicas, and spoil their timing.
var outputLimits = printLimits{line: 16, total: 256}

// escape matches a terminal's control sequence, such as one for a color.
var escape = regexp.MustCompile(`\x1b\[[0-9;?]*[A-Za-z]`)

// readLines passes on the lines of output, without control sequences, until its end. It returns an error
// only if the output exceeds the limits.
func readLines(output io.Reader, limits printLimits, onLine func(string)) error {
	limited := &io.LimitedReader{R: output, N: int64(limits.total)<<20 + 1}
	lines := bufio.NewScanner(limited)
	lines.Buffer(make([]byte, chunkSize), limits.line<<20+len("\n"))
	lines.Split(scanLinesOnce())
	for lines.Scan() {
		line := lines.Text()
		if strings.Contains(line, "\x1b") {
			line = escape.ReplaceAllString(line, "")
		}
		onLine(strings.Trim(line, "\r"))
	}
	switch {
	case errors.Is(lines.Err(), bufio.ErrTooLong):
		return fmt.Errorf("%w: a line of more than %d MiB", ErrTooMuchOutput, limits.line)
	case limited.N == 0:
		return fmt.Errorf("%w: more than %d MiB from one process", ErrTooMuchOutput, limits.total)
	}
	return nil // a terminal reports its end as an error
}

// scanLinesOnce returns a function like bufio.ScanLines that looks at each byte once. A terminal delivers
// 4 KiB at a time, so searching a long line from its start after each read would take quadratic time.
func scanLinesOnce() bufio.SplitFunc {
	searched := 0
	return func(data []byte, atEOF bool) (advance int, line []byte, err error) {
		if !atEOF && bytes.IndexByte(data[searched:], '\n') < 0 {
			searched = len(data)
			return 0, nil, nil
		}
		searched = 0
		return bufio.ScanLines(data, atEOF)
	}
}
