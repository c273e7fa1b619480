package linearizability

import (
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
)

// sortedUnique sorts event indexes and removes duplicates.
func sortedUnique(events []int) []int {
	slices.Sort(events)
	return slices.Compact(events)
}

func modeNote(m history.Mode) string {
	if m == history.Shared {
		return " (shared)"
	}
	return ""
}

// detailSuffix formats an event's detail as a message suffix.
func detailSuffix(detail string) string {
	if detail == "" {
		return ""
	}
	return ": " + detail
}

// countNote returns the end of a detail that describes one of count violations, such as " (the first of 3)".
func countNote(which string, count int) string {
	if count <= 1 {
		return ""
	}
	return fmt.Sprintf(" (the %s of %d)", which, count)
}
