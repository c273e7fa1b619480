package promises

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// stored is a value that a holder wrote to a lock's data, with the index of the event.
type stored struct {
	value int64
	at    int
}

// dataUse is what a grant did with the data of its lock.
type dataUse struct {
	grant   int32
	found   int64
	foundAt int // event, -1 if it did not read
	// changes are the values that it may have stored. If sure is set, the first was definitely
	// stored.
	changes []stored
	sure    bool
}

// dataKept checks that a holder reads what earlier holders stored with the lock: the last value
// that was definitely stored, or one that may have been stored since.
//
//	c0 changes the data to 1, renews, changes it to 2 and crashes      c1 may find 1 or 2
//
// Grants are ordered by token or, without tokens, by return.
func (x *checker) dataKept(_ *history.Params) verdict.Property {
	reads := 0
	for lock, uses := range x.dataUses() {
		var possible []stored // the value is unknown before the first read
		l, epoch := &x.Locks[lock], 0
		for _, use := range uses {
			g := &x.Grants[use.grant]
			if x.DamagedDuring(l.Name, g.Sent, g.OK) {
				x.tally.Count(index.ExemptTampered)
				possible = possible[:0]
				continue
			}
			if now := l.Epoch(g.OK); now != epoch {
				possible, epoch = possible[:0], now
			}
			if use.foundAt >= 0 {
				reads++
				if len(possible) > 0 {
					x.tally.Count(index.NotExempt)
				}
				if len(possible) > 0 && !slices.ContainsFunc(possible, func(s stored) bool { return s.value == use.found }) {
					return x.dataViolation(lock, &use, possible[0])
				}
				possible = append(possible[:0], stored{use.found, use.foundAt})
			}
			if use.sure {
				possible = possible[:0]
			}
			if use.sure || len(possible) > 0 {
				possible = append(possible, use.changes...)
			}
		}
	}
	if reads == 0 {
		return notApplicable("no holder read the data of its lock")
	}
	return verdict.Property{Verdict: verdict.OK, Detail: fmt.Sprintf("%s found the data that was stored before", humanize.Counted(reads, "holder"))}
}

// dataUses returns the grants of each lock that used its data, in their order.
func (x *checker) dataUses() [][]dataUse {
	var uses [][]dataUse
	position := map[int32]int{} // of a grant among those of its lock
	for i := range x.Events {
		e := &x.Events[i]
		if e.Op != history.OpLoad && e.Op != history.OpStore && (e.Op != history.OpRelease || e.Phase != history.OK) {
			continue
		}
		at := x.ByGrant[e.Grant]
		lock := x.Grants[at].Lock
		if uses == nil {
			uses = make([][]dataUse, len(x.Locks))
		}
		n, known := position[at]
		if !known {
			n = len(uses[lock])
			position[at], uses[lock] = n, append(uses[lock], dataUse{grant: at, foundAt: -1})
		}
		uses[lock][n].add(i, e)
	}
	for lock, lockUses := range uses {
		l := &x.Locks[lock]
		slices.SortStableFunc(lockUses, func(a, b dataUse) int {
			g, h := &x.Grants[a.grant], &x.Grants[b.grant]
			return cmp.Or(cmp.Compare(l.Epoch(g.OK), l.Epoch(h.OK)), cmp.Compare(g.Token, h.Token), cmp.Compare(g.OK, h.OK))
		})
	}
	return uses
}

func (u *dataUse) add(i int, e *history.Event) {
	switch {
	case e.Op == history.OpLoad:
		u.found, u.foundAt = e.Value, i
	case e.Op == history.OpRelease: // stores the last change, and there are no more
		if n := len(u.changes); n > 0 {
			u.changes, u.sure = u.changes[n-1:], true
		}
	case e.Phase == history.Invoke:
		u.changes = append(u.changes, stored{e.Value, i})
	default:
		if n := slices.IndexFunc(u.changes, func(s stored) bool { return s.value == e.Value }); n >= 0 {
			u.changes, u.sure = u.changes[n:], true
		}
	}
}

func (x *checker) dataViolation(lock int, use *dataUse, last stored) verdict.Property {
	e, before := &x.Events[use.foundAt], &x.Events[last.at]
	return verdict.Property{
		Verdict: verdict.Violation, Lock: x.Locks[lock].Name, At: e.At, Events: index.SortedUnique([]int{last.at, use.foundAt}),
		Detail: fmt.Sprintf("c%d found %d in the data of %s at %s (grant %d), but it was %d since c%d had the lock (grant %d)",
			e.Client, e.Value, e.Lock, humanize.Time(e.At), e.Grant, last.value, before.Client, before.Grant),
	}
}
