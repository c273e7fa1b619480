package index

import (
	"slices"
	"sort"
)

// An IntervalSet counts the closed intervals that overlap a given one. The zero value is empty.
type IntervalSet struct {
	from, to []int64
	sorted   bool
}

// Add adds the interval [from, to].
func (w *IntervalSet) Add(from, to int64) {
	w.from, w.to, w.sorted = append(w.from, from), append(w.to, to), false
}

// Overlapping counts the intervals that overlap [from, to].
func (w *IntervalSet) Overlapping(from, to int64) int {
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
type ClientIntervals struct{ sets map[int32]*IntervalSet }

// Add adds an interval of a client.
func (c *ClientIntervals) Add(client int32, from, to int64) {
	if c.sets == nil {
		c.sets = map[int32]*IntervalSet{}
	}
	if c.sets[client] == nil {
		c.sets[client] = new(IntervalSet)
	}
	c.sets[client].Add(from, to)
}

// Overlapping counts the intervals of a client that overlap [from, to].
func (c *ClientIntervals) Overlapping(client int32, from, to int64) int {
	if c.sets[client] == nil {
		return 0
	}
	return c.sets[client].Overlapping(from, to)
}
