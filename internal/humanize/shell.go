package humanize

import (
	"regexp"
	"strings"
)

// literalWord matches what a shell takes as one literal word. It expands a tilde only at the start.
var literalWord = regexp.MustCompile(`^[\w./,:=+@%-][\w./,:=+@%~-]*$`)

// ShellQuote returns s as one word of a shell command, in quotes if it needs them.
func ShellQuote(s string) string {
	if literalWord.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
