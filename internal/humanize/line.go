package humanize

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/mattn/go-runewidth"
)

// Line makes untrusted text safe for a terminal and keeps it on one line. It replaces
// control characters, including escape sequences, and characters that would reorder
// the text around them.
func Line(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\n' || r == '\t' || r == '\r':
			return ' '
		case unicode.In(r, unicode.Cc, unicode.Bidi_Control):
			return '\uFFFD'
		}
		return r
	}, s)
}

// Columns returns the width of text on a terminal.
func Columns(s string) int { return (&runewidth.Condition{}).StringWidth(s) }

// cut returns the part of a word that fits, but at least one rune.
func cut(word string, width int) string {
	head := (&runewidth.Condition{}).Truncate(word, width, "")
	if head == "" {
		_, n := utf8.DecodeRuneInString(word)
		head = word[:n]
	}
	return head
}

// Wrap breaks text into lines between words. It breaks a word only if it is wider than
// a line, and every line has at least one character, however small width is.
func Wrap(s string, width int) string {
	width = max(width, 1)
	var lines []string
	line := ""
	for word := range strings.FieldsSeq(s) {
		for Columns(word) > width {
			if line != "" {
				lines, line = append(lines, line), ""
			}
			head := cut(word, width)
			lines, word = append(lines, head), word[len(head):]
		}
		switch {
		case line == "":
			line = word
		case Columns(line)+1+Columns(word) > width:
			lines, line = append(lines, line), word
		default:
			line += " " + word
		}
	}
	return strings.Join(append(lines, line), "\n")
}
