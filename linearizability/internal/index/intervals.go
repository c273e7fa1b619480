package index

import (
	"slices"
	"sort"
	"time"

	"github.com/lockproof/lockproof/linearizability/internal/model"
)

// Never is the time of something that does not happen. It is later than every event.
const Never = model.Never

// A Span is an interval of true time, which counts from the start of the run.
type Span struct{ From, To time.Duration }

// Overlaps reports whether s has an instant in common with [from, to]. Both intervals include their
// ends.
func (s Span) Overlaps(from, to time.Duration) bool { return s.From <= to && from <= s.To }

// Ends returns the start and the end of s, as intervals.New needs them.
func (s Span) Ends() (from, to time.Duration) { return s.From, s.To }

// Text returns the length of s for a message.
func (s Span) Text() string { return Text(s.To - s.From) }

// An IntervalSet is a set of closed intervals that can quickly count how many of them overlap a
// given interval. The zero value is an empty set.
type IntervalSet struct {
	// These slices have the starts and the ends of the intervals. They are sorted separately, so
	// from[i] and to[i] need not belong to the same interval.
	from, to []time.Duration
	// sorted reports whether from and to have been sorted since the last Add.
	sorted bool
}

// Add adds the interval [from, to].
func (w *IntervalSet) Add(from, to time.Duration) {
	w.from = append(w.from, from)
	w.to = append(w.to, to)
	w.sorted = false
}

// Overlapping counts the intervals that overlap [from, to].
func (w *IntervalSet) Overlapping(from, to time.Duration) int {
	if !w.sorted {
		slices.Sort(w.from)
		slices.Sort(w.to)
		w.sorted = true
	}
	// Count the intervals that begin by the end of [from, to], and subtract those that end before
	// its start.
	began := sort.Search(len(w.from), func(i int) bool { return w.from[i] > to })
	over := sort.Search(len(w.to), func(i int) bool { return w.to[i] >= from })
	return began - over
}

// ClientIntervals has an IntervalSet for each client.
type ClientIntervals map[int]*IntervalSet

// Of returns the set of a client. It adds an empty set if the client has no set yet.
func (c ClientIntervals) Of(client int) *IntervalSet {
	if c[client] == nil {
		c[client] = new(IntervalSet)
	}
	return c[client]
}
