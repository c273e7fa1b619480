package cli

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/lockproof/lockproof/internal/humanize"
)

// PrintMessage prints a message of the named program. The text comes from [Line], [ErrorLine] or [ErrorText].
// On a terminal it is wrapped. In a log or a pipe it is not, so that a search finds it.
func PrintMessage(w io.Writer, program, text string) {
	text = program + ": " + text
	if _, ok := Terminal(w); ok {
		text = wrapMessage(text, os.Args[1:])
	}
	fmt.Fprintln(w, text)
}

// copied matches what a user may copy from a message: quoted text, and a command with its arguments.
var copied = regexp.MustCompile("`[^`]*`" + `|"(?:[^"\\]|\\.)*"|` +
	`\b(?:(?:locksim|lockbench|lockrun)(?: [a-z]+){0,2}|(?:go|apt-get|brew) install \S+)` +
	`(?: --?[\w-]+(?: [^\s-]\S*)?| \S*[/A-Z]\S*)*`)

// wrapMessage breaks a message into lines of Width columns. It never breaks a word, a command, or one of the
// program's args, which may be a path with spaces. It leaves the lines of another program's output alone.
func wrapMessage(text string, args []string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if i == 0 || strings.HasPrefix(line, "  note:") {
			lines[i] = wrapLine(line, args)
		}
	}
	return strings.Join(lines, "\n")
}

// glue stands for a space at which a line must not be broken. [Line] has removed it from the message.
const glue = "\x00"

func wrapLine(text string, args []string) string {
	join := func(s string) string { return strings.ReplaceAll(s, " ", glue) }
	text = copied.ReplaceAllStringFunc(text, join)
	for _, arg := range args {
		if _, value, ok := strings.Cut(arg, "="); ok && strings.HasPrefix(arg, "--") {
			arg = value
		}
		arg = strings.TrimSpace(arg)
		text = strings.ReplaceAll(text, arg, join(arg))
	}
	var lines []string
	line := ""
	for i, word := range strings.Split(text, " ") {
		switch word = strings.ReplaceAll(word, glue, " "); {
		case i == 0:
			line = word
		case strings.TrimSpace(line) != "" && humanize.Columns(line+" "+word) > Width:
			lines = append(lines, line)
			line = "  " + word
		default:
			line += " " + word
		}
	}
	return strings.Join(append(lines, line), "\n")
}
