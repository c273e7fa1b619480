package linearizability

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// noTaskLeak checks that a closed client's tasks exit within Promises.TasksEnd after its last
// call returned. A leaked task could still write to the store.
func (c *Checker) noTaskLeak(_ context.Context, p *history.Params) Property {
	x := &c.index
	if p.Promises.TasksEnd == 0 {
		return Property{Verdict: NotApplicable, Detail: "not promised: tasks of a closed client may keep running"}
	}
	type left struct{ closed, at int }
	var open []left
	closes := map[int]int{} // the last of each client
	count, clean := 0, 0    // clean: closes that left no tasks
	worst := Property{}
	judge := func(l left, end int32) {
		e, to := &x.h[l.at], x.timeOrEnd(end)
		due, missed := x.checkDeadline(int32(e.Client), e.At, to, int64(p.Promises.TasksEnd), x.cutShort(end))
		if !missed {
			return
		}
		if count++; to-due > worst.Size {
			worst = Property{Verdict: Violation, At: due, Size: to - due, Events: []int{l.closed, l.at},
				Detail: fmt.Sprintf("c%d was closed and its last call had returned at %s, but its lock had tasks running until %s, limit %s%s",
					e.Client, humanize.Time(e.At), humanize.Time(to), humanize.Time(int64(p.Promises.TasksEnd)), x.stallNote(e.At, to))}
		}
	}
	for i := range x.h {
		switch e := &x.h[i]; {
		case e.Op == history.OpClose && e.Phase != history.Invoke:
			closes[e.Client] = i
			clean++
		case e.Op == history.OpTasks && e.Phase == history.Invoke:
			open = append(open, left{closes[e.Client], i})
			clean--
		case e.Op == history.OpTasks, e.Op == history.OpCrash:
			open = slices.DeleteFunc(open, func(l left) bool {
				of := &x.h[l.at]
				ends := of.Client == e.Client && (e.Op == history.OpCrash || of.Process == e.Process)
				if ends {
					judge(l, int32(i))
				}
				return ends
			})
		}
	}
	for _, l := range open {
		judge(l, -1)
	}
	x.tally[notExempt] += max(0, clean)
	switch {
	case len(closes) == 0:
		return Property{Verdict: NotApplicable, Detail: "no client was closed"}
	case count == 0:
		return Property{Verdict: OK, Detail: fmt.Sprintf("no closed client had tasks running for more than %s", humanize.Time(int64(p.Promises.TasksEnd)))}
	}
	if worst.Count = count; count > 1 {
		worst.Detail += fmt.Sprintf(" (the worst of %d)", count)
	}
	return worst
}
