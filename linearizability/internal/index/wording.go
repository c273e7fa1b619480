package index

import (
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
)

// SortedUnique sorts event indexes and removes duplicates.
func SortedUnique(events []int) []int {
	slices.Sort(events)
	return slices.Compact(events)
}

// ModeNote returns what a description adds for a mode: nothing for an exclusive one.
func ModeNote(m history.Mode) string {
	if m == history.Shared {
		return " (shared)"
	}
	return ""
}

// DetailSuffix formats an event's detail as a message suffix.
func DetailSuffix(detail string) string {
	if detail == "" {
		return ""
	}
	return ": " + detail
}

// CountNote returns the end of a detail that describes one of count violations, such as " (the first of 3)".
func CountNote(which string, count int) string {
	if count <= 1 {
		return ""
	}
	return fmt.Sprintf(" (the %s of %d)", which, count)
}
