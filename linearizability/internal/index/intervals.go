package index

import (
	"slices"
	"sort"
	"time"

	"github.com/lockproof/lockproof/linearizability/internal/model"
)

// Never is the time of what does not happen, and is later than every event.
const Never = model.Never

// A Span is an interval of true time.
type Span struct{ From, To time.Duration }

// Overlaps reports whether s has an instant in common with [from, to].
func (s Span) Overlaps(from, to time.Duration) bool { return s.From <= to && from <= s.To }

// Text returns the length of s for a message.
func (s Span) Text() string { return Text(s.To - s.From) }

// An IntervalSet counts the closed intervals that overlap a given one. The zero value is empty.
type IntervalSet struct {
	from, to []time.Duration
	sorted   bool
}

// Add adds the interval [from, to].
func (w *IntervalSet) Add(from, to time.Duration) {
	w.from, w.to, w.sorted = append(w.from, from), append(w.to, to), false
}

// Overlapping counts the intervals that overlap [from, to].
func (w *IntervalSet) Overlapping(from, to time.Duration) int {
	if !w.sorted {
		slices.Sort(w.from)
		slices.Sort(w.to)
		w.sorted = true
	}
	began := sort.Search(len(w.from), func(i int) bool { return w.from[i] > to })
	over := sort.Search(len(w.to), func(i int) bool { return w.to[i] >= from })
	return began - over
}

// ClientIntervals has an IntervalSet for each client.
type ClientIntervals map[int]*IntervalSet

// Of returns the set of a client, which is empty at first.
func (c ClientIntervals) Of(client int) *IntervalSet {
	if c[client] == nil {
		c[client] = new(IntervalSet)
	}
	return c[client]
}
