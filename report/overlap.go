package report

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/internal/humanize"
	lin "github.com/lockproof/lockproof/linearizability"
)

// overlapColumns are the positions of the four instants. They are not to scale, because
// holds of minutes may overlap by a millisecond.
var overlapColumns = [4]int{12, 28, 52, 68}

const overlapWidth = 78

// Overlap draws two overlapping holds as text of at most 78 columns. It returns "" unless
// two holds in r violate mutual exclusion.
func Overlap(r *harness.Result) string {
	p, _ := r.Verdict.Property(lin.MutualExclusion)
	if p.Verdict != lin.Violation {
		return ""
	}
	holds := holdsAmong(r, p.Events)
	if len(holds) != 2 || holds[0].to < holds[1].from {
		return ""
	}
	endsFirst := 0
	if holds[1].to < holds[0].to {
		endsFirst = 1
	}
	instants := [4]int64{holds[0].from, holds[1].from, holds[endsFirst].to, holds[1-endsFirst].to}
	var b strings.Builder
	times := ""
	for i, at := range instants {
		times = pad(times, overlapColumns[i], " ") + formatTime(at) + "s"
	}
	b.WriteString(times + "\n")
	for i, h := range holds {
		end := overlapColumns[3]
		if i == endsFirst {
			end = overlapColumns[2]
		}
		line := pad(clientName(h.client)+"  ", overlapColumns[i], "─") + "┤ " + holdLabel(h) + " "
		b.WriteString(pad(pad(line, end, " ")+"├", overlapWidth, "─") + "\n")
	}
	label := pad("", overlapColumns[1], " ") + "└─ overlap " + humanize.Duration(time.Duration(p.Size)) + " "
	b.WriteString(pad(label, overlapColumns[2], "─") + "┘\n")
	return b.String()
}

// holdsAmong returns the holds that began with one of the events, the earliest first.
func holdsAmong(r *harness.Result, events []int) []*hold {
	tracks, _ := tracksOf(r.Params, r.History)
	var holds []*hold
	for _, t := range tracks {
		for _, h := range t.holds {
			if slices.Contains(events, h.okAt) {
				holds = append(holds, h)
			}
		}
	}
	slices.SortStableFunc(holds, func(a, b *hold) int { return cmp.Compare(a.from, b.from) })
	return holds
}

// pad appends fill, which is one column wide, until s has the given width.
func pad(s string, columns int, fill string) string {
	return s + strings.Repeat(fill, max(0, columns-humanize.Columns(s)))
}
