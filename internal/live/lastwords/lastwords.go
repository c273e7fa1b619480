// Package lastwords finds, in the output of a program that has failed, the message that says why.
// That is rarely the last line, because most languages print a stack trace after the message. Nor is
// it the last line with the word "error", because a function in the trace may be called readError.
// Begin with [Log].
package lastwords

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

const (
	// maxLines is how many lines a Log keeps, besides the frames of stack traces.
	maxLines = 200
	// maxTrailer is how many lines may follow the stack trace with which a program dies. They have
	// details and hints, such as the SQL statement. A trace that is followed by more lines is taken to
	// be of an error that the program has survived.
	maxTrailer = 12
	// quotedLines is how many of the last lines Quote shows.
	quotedLines = 8
	// maxQuoted is how many bytes of a line are quoted. A logger may put a whole trace on one line.
	maxQuoted = 300
)

var (
	// frame matches a line of a stack trace that names a function or a place in the code, by how the line
	// begins.
	frame = regexp.MustCompile(`^(?:` + strings.Join([]string{
		`\s+(at|from) \S`,                       // Java, Node, Rust, Ruby and .NET
		`\s+\.\.\. \d+ (more|common frames)`,    // Java
		`\s+File ".*", line \d+`,                // Python
		`\s+\d+: +(0x[[:xdigit:]]+ - )?<?\w+::`, // Rust
		`\s*--- End of .*stack trace`,           // .NET
		`goroutine \d+ .*\]:`,                   // Go
		goLocation.String(),
	}, "|") + `)`)
	// These frames may begin anywhere in a line: that of Java after the prefix of a logger, and that of Ruby.
	loggedFrame = regexp.MustCompile(`\bat \S+\(\S+:\d+\)`)
	rubyFrame   = regexp.MustCompile(`:\d+:in .[^']*'\s*$`)
	// goLocation matches the second line of a frame of Go. The first line names the function, and
	// looks like any other output.
	goLocation = regexp.MustCompile(`^\t\S+\.(go|s):\d+`)
	// trouble matches a line that tells of an error. Ruby does not use any such word, but puts the
	// place of the error before its message.
	trouble = regexp.MustCompile(`(?i)error|exception|fail|fatal|panic|traceback|:\d+:in .*': `)
)

// InTrace reports whether a line of output is part of a stack trace, given whether the previous line
// was. Such a line is a frame, or the source code that Python prints below a frame.
func InTrace(line string, previous bool) bool {
	// Every line of output comes here, so a pattern is tried only if the line has the words that it needs.
	mayBegin := indented(line) || strings.HasPrefix(line, "---") || strings.HasPrefix(line, "goroutine ")
	return previous && indented(line) || mayBegin && frame.MatchString(line) ||
		strings.Contains(line, "at ") && strings.Contains(line, ")") && loggedFrame.MatchString(line) ||
		strings.Contains(line, ":in ") && rubyFrame.MatchString(line)
}

// A Log follows the output of a program. The zero value is ready to use. A Log does not mask secrets,
// and is not safe for concurrent use.
type Log struct {
	// lines has the last lines that are not blank. A stack trace is kept as a single empty string,
	// so that even a very long trace does not push its message out.
	lines []string
}

// Add takes note of the next line of output.
func (l *Log) Add(line string) {
	line = strings.TrimRight(line, " \t\r\n")
	if line == "" {
		return
	}
	if n := len(l.lines); n > 0 && indented(line) && goLocation.MatchString(line) {
		l.lines[n-1] = ""
	}
	if InTrace(line, len(l.lines) > 0 && l.lines[len(l.lines)-1] == "") {
		line = ""
	}
	l.lines = append(l.lines, line)
	for n := len(l.lines); n > 1 && l.lines[n-1] == "" && l.lines[n-2] == ""; n-- {
		l.lines = l.lines[:n-1]
	}
	l.lines = l.lines[max(0, len(l.lines)-maxLines):]
}

// Clone returns a copy of l that can be added to without changing l.
func (l *Log) Clone() *Log { return &Log{slices.Clone(l.lines)} }

// Message returns the line that most likely says why the program has failed, or "" if there is none.
// It is the last line that tells of an error, and is not a frame. An indented line is only the second
// choice, because it may be source code or a detail of the message. The third choice is the last line
// that is not a frame.
//
// A line that ends in a colon only announces the message, as Python's "Traceback (most recent call
// last):" does. The result is then the line that it announces.
func (l *Log) Message() string {
	var message, detail, last string
	announced := false
	for _, line := range l.untilTrailer() {
		text := strings.TrimSpace(line)
		switch {
		case line == "":
			continue
		case announced, !indented(line) && trouble.MatchString(line):
			message = text
			announced = strings.HasSuffix(line, ":")
		case trouble.MatchString(line):
			detail = text
		}
		last = text
	}
	return cmp.Or(message, detail, last)
}

// untilTrailer returns the lines that may have the message. If the output ends with a stack trace,
// these are the lines up to the first one after the trace. The lines after that one only add to the
// message, as in "(Background on this error at: ...)".
func (l *Log) untilTrailer() []string {
	after := -1 // the index of the first line after the last trace
	for i, line := range l.lines {
		if line == "" {
			after = i + 1
		}
	}
	if after < 0 || len(l.lines)-after > maxTrailer {
		return l.lines
	}
	return l.lines[:min(after+1, len(l.lines))]
}

func indented(line string) bool { return strings.HasPrefix(line, " ") || strings.HasPrefix(line, "\t") }

// heading begins the lines that Quote adds to an error.
const heading = "\nlast output of the "

// Quote returns the last few lines of a program's output, for the end of an error message, or "" if
// the output is empty. They get the heading "last output of the X", where X is the source.
// If they do not include the given message, which Log.Message has found, then the message comes first.
//
// Secrets must have been masked, because Quote cuts long lines short.
func Quote(source, output, message string) string {
	if output == "" {
		return ""
	}
	lines := strings.Split(output, "\n")
	lines = lines[max(0, len(lines)-quotedLines):]
	if !slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, message) }) {
		lines = append([]string{message, "..."}, lines...)
	}
	for i, line := range lines {
		lines[i] = Cut(line)
	}
	return heading + source + ":\n" + strings.Join(lines, "\n")
}

// Cut shortens a line of output to a length that suits an error message.
func Cut(line string) string {
	if len(line) <= maxQuoted {
		return line
	}
	return strings.ToValidUTF8(line[:maxQuoted], "") + "..."
}

// Brief prepares the text of an error for a place that has room for only one line. It replaces the
// lines that Quote has added by the program's message, unless the text has that message already.
func Brief(text string) string {
	text, quoted, found := strings.Cut(text, heading)
	if !found {
		return text
	}
	whose, output, _ := strings.Cut(quoted, ":\n")
	var l Log
	for line := range strings.Lines(output) {
		l.Add(line)
	}
	if strings.Contains(text, l.Message()) {
		return text
	}
	return text + "; the " + whose + " printed: " + l.Message()
}
