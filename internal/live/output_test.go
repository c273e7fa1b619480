package live

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

// endless repeats a text for ever, and counts the bytes that are read.
type endless struct {
	text string
	read int
}

func (e *endless) Read(p []byte) (int, error) {
	n := copy(p, e.text[e.read%len(e.text):])
	e.read += n
	return n, nil
}

func TestOutputIsRefusedAtItsLimits(t *testing.T) {
	limits := printLimits{line: 1, total: 3}
	for want, c := range map[string]struct {
		text     string
		maxBytes int
	}{
		"a line of more than 1 MiB":        {strings.Repeat("x", 4096), 1<<20 + 1},
		"more than 3 MiB from one process": {strings.Repeat("log\n", 1024), 3<<20 + 1},
	} {
		output := &endless{text: c.text}
		err := readLines(output, limits, func(string) {})
		if !errors.Is(err, ErrTooMuchOutput) || !strings.HasSuffix(err.Error(), want) || output.read > c.maxBytes {
			t.Errorf("got %v after %d bytes, want %q after %d", err, output.read, want, c.maxBytes)
		}
	}
}

func TestOutputUpToItsLimitsIsReadWhole(t *testing.T) {
	long := strings.Repeat("x", 1<<20)
	const rest = "\n\x1b[1;32mworking\x1b[0m\r\n\n"
	last := long[len(rest):]
	// A terminal ends with an error.
	output := io.MultiReader(iotest.HalfReader(strings.NewReader(long+rest+last)), iotest.ErrReader(errors.New("EIO")))
	var got []string
	err := readLines(output, printLimits{line: 1, total: 2}, func(line string) { got = append(got, line) })
	if err != nil || !slices.Equal(got, []string{long, "working", "", last}) {
		t.Errorf("got %.20q and %v", got, err)
	}
}
