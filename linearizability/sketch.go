package linearizability

import (
	"slices"

	"github.com/lockproof/lockproof/history"
)

// prefix summarizes a partial linearization: the state that the remaining holds depend on.
type prefix struct {
	last, freeOfAll, freeOfWriters int64
	byLast, byAll, byWriters       int32 // positions in holds, -1 for none
	tokens                         tokenState
	first                          int32   // the first hold that is not placed
	ahead                          []int32 // later holds that are placed, ascending
	explained                      []int32 // number of observations explained, by slot
	used                           []int32 // indeterminate acquires, ascending
}

// keep adds n to a frontier unless a prefix there dominates it. In the next frontier it also
// removes those that n dominates.
func (o *orderSearch) keep(frontier *[]prefix, n prefix) {
	o.steps += len(*frontier)
	for k := range *frontier {
		if o.dominates(&(*frontier)[k], &n) {
			return
		}
	}
	if frontier == &o.next {
		*frontier = slices.DeleteFunc(*frontier, func(s prefix) bool { return o.dominates(&n, &s) })
	}
	if len(*frontier) < maxFrontier {
		*frontier = append(*frontier, n)
	}
}

// dominates reports whether every completion of b also completes a.
func (o *orderSearch) dominates(a, b *prefix) bool {
	if a.last > b.last || a.freeOfAll > b.freeOfAll || a.freeOfWriters > b.freeOfWriters ||
		a.tokens.any > b.tokens.any || a.tokens.exclusive > b.tokens.exclusive ||
		a.first != b.first || !slices.Equal(a.ahead, b.ahead) {
		return false
	}
	for slot := range a.explained {
		if a.explained[slot] < b.explained[slot] {
			return false
		}
	}
	for _, at := range a.used {
		if _, also := slices.BinarySearch(b.used, at); !also && o.part.indeterminate[at].takeHi >= b.last {
			return false
		}
	}
	return true
}

// freeFor returns the time from which a hold of the given mode can take the lock, and the hold
// that blocks it until then.
func (s *prefix) freeFor(mode history.Mode) (int64, int32) {
	free, by := s.freeOfWriters, s.byWriters
	if mode == history.Exclusive {
		free, by = s.freeOfAll, s.byAll
	}
	if s.last > free {
		return s.last, s.byLast
	}
	return free, by
}

// markPlaced marks hold i as placed.
func (s *prefix) markPlaced(i int32, holds int) {
	if i != s.first {
		k, _ := slices.BinarySearch(s.ahead, i)
		s.ahead = slices.Insert(slices.Clone(s.ahead), k, i)
		return
	}
	s.first++
	for len(s.ahead) > 0 && s.ahead[0] == s.first {
		s.first++
		s.ahead = s.ahead[1:]
	}
	if int(s.first) == holds {
		s.ahead = nil
	}
}

// setEnd records when the last placed hold ends.
func (s *prefix) setEnd(mode history.Mode, end int64) {
	if end > s.freeOfAll || s.byAll < 0 {
		s.freeOfAll, s.byAll = max(s.freeOfAll, end), s.byLast
	}
	if mode == history.Exclusive && (end > s.freeOfWriters || s.byWriters < 0) {
		s.freeOfWriters, s.byWriters = max(s.freeOfWriters, end), s.byLast
	}
}
