// Package intervals finds the items of a list that overlap a stretch of time, without visiting the others.
// The checker and the stories ask that for each event, so a scan of the list would make them quadratic.
package intervals

import (
	"iter"
	"time"
)

// An Index is a list of items that each last for a closed interval of time. A search takes logarithmic time
// for each item that it finds, if the list is roughly in the order of time. The zero value is an empty list.
type Index[T any] struct {
	items []T
	// hulls is a binary tree in preorder. Each node has the shortest interval that contains those of its items.
	hulls []hull
}

type hull struct{ from, to time.Duration }

// New returns an index of items, which must not change afterwards. bounds returns the interval of an item.
func New[T any](items []T, bounds func(T) (from, to time.Duration)) Index[T] {
	x := Index[T]{items, make([]hull, max(0, 2*len(items)-1))}
	if len(items) > 0 {
		x.build(0, items, bounds)
	}
	return x
}

func (x Index[T]) build(node int, items []T, bounds func(T) (from, to time.Duration)) hull {
	h := &x.hulls[node]
	if half := len(items) / 2; half == 0 {
		h.from, h.to = bounds(items[0])
	} else {
		left, right := x.build(node+1, items[:half], bounds), x.build(node+2*half, items[half:], bounds)
		*h = hull{min(left.from, right.from), max(left.to, right.to)}
	}
	return *h
}

// During returns the items that begin no later than to and end no sooner than from, in the order of the list.
func (x Index[T]) During(from, to time.Duration) iter.Seq[T] {
	return func(yield func(T) bool) {
		x.Any(from, to, func(item T) bool { return !yield(item) })
	}
}

// Any reports whether one of the items that [Index.During] returns matches.
func (x Index[T]) Any(from, to time.Duration, matches func(T) bool) bool {
	return len(x.items) > 0 && x.search(0, x.items, hull{from, to}, matches)
}

func (x Index[T]) search(node int, items []T, within hull, matches func(T) bool) bool {
	if h := x.hulls[node]; h.from > within.to || h.to < within.from {
		return false
	}
	half := len(items) / 2
	if half == 0 {
		return matches(items[0])
	}
	return x.search(node+1, items[:half], within, matches) || x.search(node+2*half, items[half:], within, matches)
}
