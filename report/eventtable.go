package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// The number of rows in the event table: before and after the start of a violation, or
// from the start of a run without one.
const (
	rowsBefore  = 8
	rowsAfter   = 12
	rowsAtStart = 24
)

// eventRow is one line of the interleaving, or a gap in it.
type eventRow struct {
	At           int64
	Time, Delta  string
	Client, Text string
	Holders      string
	Conflict     bool
	Class        string
	Jump         bool
	Gap          string

	order int // index in the history; orders simultaneous events
}

// addEventTable lists the events around the first violation, or the first events if there is none.
func (p *page) addEventTable(r *harness.Result, tracks []*track, foci []focus) {
	if len(tracks) == 0 || len(p.Timelines) == 0 {
		return
	}
	var f *focus
	if len(foci) > 0 {
		f = &foci[0]
	}
	t := tracks[0]
	for _, other := range tracks {
		if other.lock == p.Timelines[0].Lock {
			t = other
		}
	}
	effect := f != nil && strings.HasPrefix(f.property, "protected-effect")
	events, left := relevant(r.History, t.events, f, effect)
	center := 0
	p.RowsTitle = "First events"
	if f != nil {
		p.RowsTitle = "What happened: " + f.property
		center, _ = slices.BinarySearchFunc(events, f.from, func(at int, from int64) int { return cmp.Compare(r.History[at].At, from) })
	}
	chosen := around(events, center, f)
	p.RowsNote = fmt.Sprintf("Lock %s, true time since the start of the run.", t.lock)
	if f != nil && len(f.clients) > 0 && len(r.Scenario.Plan) > 0 {
		p.RowsNote += " Only faults of the store and of the clients involved are listed."
	}
	if left > 0 {
		p.RowsNote += fmt.Sprintf(" %s to the protected resource omitted.", plural(left, "access", "accesses"))
	}
	p.Rows = rowsOf(r, t, events, chosen, f)
}

// relevant omits accesses to the protected resource, unless the violation is about them.
func relevant(h history.Events, events []int, f *focus, effect bool) (kept []int, left int) {
	if effect {
		return events, 0
	}
	for _, at := range events {
		if op := h[at].Op; (op == history.OpRead || op == history.OpWrite) && !(f != nil && slices.Contains(f.events, at)) {
			left++
			continue
		}
		kept = append(kept, at)
	}
	return kept, left
}

// around returns the indexes in events of those near center and of the counterexample.
func around(events []int, center int, f *focus) []int {
	from, to := max(0, center-rowsBefore), min(len(events), center+rowsAfter)
	if f == nil {
		to = min(len(events), rowsAtStart)
	}
	var chosen []int
	for i := from; i < to; i++ {
		chosen = append(chosen, i)
	}
	if f != nil {
		for _, at := range f.events {
			if i, ok := slices.BinarySearch(events, at); ok && (i < from || i >= to) {
				chosen = append(chosen, i)
			}
		}
	}
	slices.Sort(chosen)
	return slices.Compact(chosen)
}

func rowsOf(r *harness.Result, t *track, events, chosen []int, f *focus) []eventRow {
	if len(chosen) == 0 {
		return nil
	}
	micro := f != nil && f.to-f.from < 10_000_000
	var rows []eventRow
	for k, i := range chosen {
		at := events[i]
		if k > 0 && chosen[k-1] != i-1 {
			skipped := int64(i - chosen[k-1] - 1)
			rows = append(rows, eventRow{At: r.History[at].At, order: at, Gap: humanize.Counted(skipped, "event") + " omitted"})
		}
		rows = append(rows, rowOf(r, t, at, f, micro))
	}
	first, last := r.History[events[chosen[0]]].At, r.History[events[chosen[len(chosen)-1]]].At
	rows = append(rows, faultRows(r, first, last, f, micro)...)
	slices.SortStableFunc(rows, func(a, b eventRow) int {
		return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.order, b.order))
	})
	return rows
}

func rowOf(r *harness.Result, t *track, at int, f *focus, micro bool) eventRow {
	e := &r.History[at]
	row := eventRow{At: e.At, order: at, Time: formatTime(e.At, micro), Client: clientName(e.Client), Text: e.Text(), Jump: true}
	if f != nil {
		row.Delta = delta(e.At-f.from, micro)
		if slices.Contains(f.events, at) {
			row.Class = "witness"
			if f.informational {
				row.Class = "noted"
			}
		}
	}
	row.Holders, row.Conflict = holdersAfter(t, at)
	row.Conflict = row.Conflict && f != nil && !f.informational
	return row
}

func delta(ns int64, micro bool) string {
	text := formatTime(ns, micro)
	if ns > 0 {
		return "+" + text
	}
	return text
}

// holdersAfter lists the clients that believe they hold the lock right after an event, and
// reports whether their holds conflict.
func holdersAfter(t *track, at int) (names string, conflict bool) {
	var client []string
	exclusive := false
	for i := range t.holds {
		h := &t.holds[i]
		if h.okAt > at {
			break
		}
		if h.endAt >= 0 && h.endAt <= at {
			continue
		}
		name := clientName(h.client)
		if h.mode == history.Shared {
			name += " (shared)"
		} else {
			exclusive = true
		}
		client = append(client, name)
	}
	return strings.Join(client, ", "), exclusive && len(client) > 1
}

// faultRows lists the faults on the store and on the clients involved that are active
// between first and last.
func faultRows(r *harness.Result, first, last int64, f *focus, micro bool) []eventRow {
	var rows []eventRow
	add := func(at int64, client, words string) {
		row := eventRow{At: at, order: -1, Time: formatTime(at, micro), Client: client, Text: words, Class: "fault"}
		if f != nil {
			row.Delta = delta(at-f.from, micro)
		}
		rows = append(rows, row)
	}
	for _, one := range r.Faults() {
		if f != nil && len(f.clients) > 0 && one.Target != fault.Store && !slices.Contains(f.clients, one.Target) {
			continue
		}
		from, to, client := int64(one.Start), int64(one.End()), targetName(one.Target)
		switch {
		case from >= first && from <= last:
			add(from, client, "fault begins: "+faultWithLength(one))
		case from < first && to > first:
			add(first, client, "fault active: "+faultLabel(one)+" since "+formatTime(from, false)+" s")
		}
		if to > from && to >= first && to <= last {
			add(to, client, "fault ends: "+faultLabel(one))
		}
	}
	return rows
}
