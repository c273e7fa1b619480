package linearizability

import (
	"slices"
	"sort"
)

// period is a closed interval of true time.
type period struct{ from, to int64 }

// nextTamper returns the first external modification of the record at or after the given time, or
// unset.
func (l *lockIndex) nextTamper(at int64) int64 {
	if k := l.epoch(at); k < len(l.tampered) {
		return l.tampered[k]
	}
	return unset
}

// epoch returns the number of external modifications of the record before the given time. Tokens
// and data are comparable only within one epoch.
func (l *lockIndex) epoch(at int64) int {
	k, _ := slices.BinarySearch(l.tampered, at)
	return k
}

// inEpoch reports whether g was certainly granted in the given epoch.
func (l *lockIndex) inEpoch(g *grant, epoch int) bool {
	return l.epoch(g.sent) == epoch && l.epoch(g.ok+1) == epoch
}

// findDamage computes the periods in which the lock's record may not have been written by its
// clients. Each covers an external modification and the grants in flight at that time, and ends
// with the first exclusive grant requested after them.
func (x *index) findDamage(l *lockIndex) {
	l.damaged = l.damaged[:0]
	if len(l.tampered) == 0 {
		return
	}
	for _, at := range l.tampered {
		l.damaged = append(l.damaged, period{at, at})
	}
	for _, at := range l.grants {
		g := &x.grants[at]
		for k := l.epoch(g.sent); k < l.epoch(g.ok+1); k++ {
			l.damaged[k] = period{min(l.damaged[k].from, g.sent), g.ok}
		}
	}
	repaired := x.writersAfter(l)
	for k := range l.damaged {
		l.damaged[k].to = repaired(l.damaged[k].to)
	}
}

// damagedDuring reports whether an external modification may have affected a lock in [from, to].
func (x *index) damagedDuring(lock string, from, to int64) bool {
	all := x.locks[x.byName[lock]].damaged
	k := sort.Search(len(all), func(k int) bool { return all[k].to >= from })
	return k < len(all) && all[k].from <= to
}
