package index

// This file has the helpers with which all rules write their messages and list their events.

import (
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// Text formats a time or a duration for a message.
func Text(d time.Duration) string { return humanize.Time(int64(d)) }

// SortedUnique sorts a list of event positions in place, and returns it without duplicates and
// without the entries that are -1, which stand for no event.
func SortedUnique(events []int) []int {
	slices.Sort(events)
	return slices.DeleteFunc(slices.Compact(events), func(i int) bool { return i < 0 })
}

// ModeNote returns the text that marks the mode of a hold in a message: " (shared)" for a shared
// hold, and "" for an exclusive hold.
func ModeNote(m history.Mode) string {
	if m == history.Shared {
		return " (shared)"
	}
	return ""
}

// DetailSuffix returns the detail of an event with a colon in front, for the end of a message. It
// returns "" if the detail is empty.
func DetailSuffix(detail string) string {
	if detail == "" {
		return ""
	}
	return ": " + detail
}

// CountNote returns a suffix such as " (the first of 3)", for a message that describes only the first of
// several violations. The suffix is empty if there is at most one.
func CountNote(count int) string {
	if count <= 1 {
		return ""
	}
	return fmt.Sprintf(" (the first of %d)", count)
}
