package index

import (
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// Text formats a time or a duration for a message.
func Text(d time.Duration) string { return humanize.Time(int64(d)) }

// SortedUnique sorts events, and removes duplicates and those that are -1.
func SortedUnique(events []int) []int {
	slices.Sort(events)
	return slices.DeleteFunc(slices.Compact(events), func(i int) bool { return i < 0 })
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
