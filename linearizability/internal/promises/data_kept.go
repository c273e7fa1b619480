package promises

// This file checks the property data-kept. Some locks store data in the lock's record. A holder can
// read the data (history.OpLoad) and change it (history.OpStore). In a history, the data is one
// number.

import (
	"cmp"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// A storedValue is one value of a lock's data, with the event in which a holder read or wrote
// the value.
type storedValue struct {
	value int64
	at    int // the index of the event
}

// A dataUse is what the holder of one grant did with the data of its lock.
type dataUse struct {
	// The value that the holder read, or nil if the holder did not read the data.
	found *storedValue
	// changes has the values that the holder may have left in the store, oldest first. A
	// lock does not store a new value at once, but sends it with a later write, such as a renewal.
	// So it may be unknown which of these values have reached the store.
	changes []storedValue
	// Whether changes[0] was definitely stored, and so has replaced all earlier values.
	sure bool
}

// dataKept checks that a holder reads what earlier holders stored with the lock: the last value
// that was definitely stored, or a value that may have been stored since.
//
// For example, c0 changes the data to 1, renews its lease, changes the data to 2, and crashes. The
// next holder may read 1 or 2, but no older value.
func dataKept(p *timeline.Pass) {
	reads := 0
	uses := dataUses(p)
	for _, l := range p.Index.Locks {
		// Put the grants in the order in which they held the lock, which is the order of their
		// tokens. Tampering may reset the tokens, so sort first by epoch, the time between two
		// tamperings. Grants without tokens stay in the order in which their acquires returned.
		grants := slices.DeleteFunc(slices.Clone(l.Grants), func(g *index.Grant) bool { return uses[g.ID] == nil })
		slices.SortStableFunc(grants, func(a, b *index.Grant) int {
			return cmp.Or(l.Epoch(a.Acquire.To)-l.Epoch(b.Acquire.To), cmp.Compare(a.Token, b.Token))
		})
		// Keep a list of the values that the data may have now. An empty list means that the value
		// is unknown. That is so at the start and after tampering, until a holder reads the data or
		// definitely stores a value.
		var possible []storedValue
		epoch := 0
		for _, g := range grants {
			use := uses[g.ID]
			if p.Index.DamagedDuring(l.Name, g.Sent, g.Acquire.To) {
				p.Tally.Count(index.ExemptTampered)
				possible = possible[:0]
				continue
			}
			if now := l.Epoch(g.Acquire.To); now != epoch {
				possible = possible[:0]
				epoch = now
			}
			// A read must find one of the possible values, and from then on only the value that it found
			// is possible.
			if use.found != nil {
				reads++
				if len(possible) > 0 {
					p.Tally.Count(index.NotExempt)
				}
				if len(possible) > 0 && !slices.ContainsFunc(possible, func(s storedValue) bool {
					return s.value == use.found.value
				}) {
					reportWrongData(p, use, possible[0])
				}
				possible = append(possible[:0], *use.found)
			}
			// Add the holder's changes to the possible values. If one of them was definitely stored,
			// the older values are no longer possible. If none was, and the value was unknown
			// before, it stays unknown, because the store may still have that unknown value.
			if use.sure {
				possible = possible[:0]
			}
			if use.sure || len(possible) > 0 {
				possible = append(possible, use.changes...)
			}
		}
	}
	p.Held("%s found the data that was stored before", humanize.Counted(reads, "holder"))
}

// dataUses returns, by grant ID, what each holder did with the data of its lock. A grant has an
// entry if its holder read or changed the data, or released the lock successfully.
func dataUses(p *timeline.Pass) map[int64]*dataUse {
	uses := map[int64]*dataUse{}
	for i := range p.Index.Events {
		e := &p.Index.Events[i]
		released := e.Op == history.OpRelease && e.Phase == history.OK
		if e.Op == history.OpLoad || e.Op == history.OpStore || released {
			uses[e.Grant] = cmp.Or(uses[e.Grant], new(dataUse))
			uses[e.Grant].add(i, e)
		}
	}
	return uses
}

// add updates u with e, which is event i of the history. The event must be an OpLoad, an OpStore, or
// a successful release.
func (u *dataUse) add(i int, e *history.Event) {
	switch {
	case e.Op == history.OpLoad:
		u.found = &storedValue{e.Value, i}
	case e.Op == history.OpRelease:
		// A successful release stores the holder's last change, which replaces the earlier changes.
		if n := len(u.changes); n > 0 {
			u.changes = u.changes[n-1:]
			u.sure = true
		}
	case e.Phase == history.Invoke:
		// The holder has passed a new value to the lock, which may store it at any time from now
		// on.
		u.changes = append(u.changes, storedValue{e.Value, i})
	default:
		// The lock has confirmed that it stored this value, which replaces the earlier changes.
		if n := slices.IndexFunc(u.changes, func(s storedValue) bool { return s.value == e.Value }); n >= 0 {
			u.changes = u.changes[n:]
			u.sure = true
		}
	}
}

// reportWrongData reports that a holder read an impossible value, use.found. The parameter last is the
// latest value that the data is known to have had.
func reportWrongData(p *timeline.Pass, use *dataUse, last storedValue) {
	e := &p.Index.Events[use.found.at]
	before := &p.Index.Events[last.at]
	p.Violate(e.Lock, e.Time(), 0, []int{last.at, use.found.at},
		"c%d found %d in the data of %s at %s (grant %d), but it was %d since c%d had the lock (grant %d)",
		e.Client, e.Value, e.Lock, index.Text(e.Time()), e.Grant, last.value, before.Client, before.Grant)
	excuse(p, &p.Symptoms[len(p.Symptoms)-1], e.Time())
}
