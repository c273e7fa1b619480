package index

import (
	"slices"
	"sort"
	"time"

	"github.com/lockproof/lockproof/linearizability/model"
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

// ClientIntervals has an IntervalSet for each client. The zero value is empty.
type ClientIntervals struct{ sets map[int]*IntervalSet }

// Add adds an interval of a client.
func (c *ClientIntervals) Add(client int, from, to time.Duration) {
	if c.sets == nil {
		c.sets = map[int]*IntervalSet{}
	}
	if c.sets[client] == nil {
		c.sets[client] = new(IntervalSet)
	}
	c.sets[client].Add(from, to)
}

// Overlapping counts the intervals of a client that overlap [from, to].
func (c *ClientIntervals) Overlapping(client int, from, to time.Duration) int {
	if c.sets[client] == nil {
		return 0
	}
	return c.sets[client].Overlapping(from, to)
}
