package humanize

import (
	"slices"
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

// Shorten cuts s to width columns, and marks the cut.
func Shorten(s string, width int) string { return (&runewidth.Condition{}).Truncate(s, width, "…") }

// Gap separates the columns of a table.
const Gap = "  "

// Table returns a line for each row, with the cells in columns. right lists the columns to align on the right.
func Table(rows [][]string, right ...int) []string {
	widths := map[int]int{}
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], Columns(cell))
		}
	}
	var lines []string
	for _, row := range rows {
		line := ""
		for i, cell := range row {
			padding := strings.Repeat(" ", widths[i]-Columns(cell))
			if slices.Contains(right, i) {
				line += padding + cell + Gap
			} else {
				line += cell + padding + Gap
			}
		}
		lines = append(lines, strings.TrimRight(line, " "))
	}
	return lines
}
