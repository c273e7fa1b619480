package linearizability

import (
	"slices"
	"sort"
)

// period is an interval of true time, with both ends included.
type period struct{ from, to int64 }

// tamperedFrom returns the first time, at or after the given one, at which the lock's record
// was changed from outside, or unset.
func (l *lockIndex) tamperedFrom(at int64) int64 {
	if k := l.epoch(at); k < len(l.tampered) {
		return l.tampered[k]
	}
	return unset
}

// epoch returns how often the lock's record was changed from outside before the given time.
// Tokens and data are comparable only within one epoch.
func (l *lockIndex) epoch(at int64) int {
	k, _ := slices.BinarySearch(l.tampered, at)
	return k
}

// inEpoch reports whether g was certainly granted in the given epoch.
func (l *lockIndex) inEpoch(g *grant, epoch int) bool {
	return l.epoch(g.sent) == epoch && l.epoch(g.ok+1) == epoch
}

// findDamage sets the periods in which the lock's record may not be one that its clients wrote.
// Each covers a change from outside and the grants in progress then, and ends with the first
// exclusive grant that was requested after these.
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

// damagedDuring reports whether a change from outside may have affected a lock between two times.
func (x *index) damagedDuring(lock string, from, to int64) bool {
	all := x.locks[x.byName[lock]].damaged
	k := sort.Search(len(all), func(k int) bool { return all[k].to >= from })
	return k < len(all) && all[k].from <= to
}
