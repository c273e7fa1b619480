package linearizability

import (
	"context"
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// endIsFinal checks that no lease becomes valid again for its holder after its end.
func (c *Checker) endIsFinal(_ context.Context, p *history.Params) Property {
	x := &c.index
	if !p.Promises.EndIsFinal {
		return Property{Verdict: NotApplicable, Detail: "not promised: a lease may become valid again after its end"}
	}
	for i := range x.grants {
		if g := &x.grants[i]; g.expire != unset || g.lost != unset {
			x.tally.count(notExempt)
		}
	}
	if len(x.resumed) == 0 {
		return Property{Verdict: OK, Detail: "no lease became valid again after its end"}
	}
	first := &x.resumed[0]
	g := &x.grants[first.grant]
	resumed := x.h[first.resumeEvent].At
	detail := fmt.Sprintf("c%d's lease of %s (grant %d) ended at %s by its own clock, but became valid again at %s",
		g.client, x.locks[g.lock].name, g.id, humanize.Time(first.to), humanize.Time(resumed))
	if len(x.resumed) > 1 {
		detail += fmt.Sprintf(" (the first of %d)", len(x.resumed))
	}
	return Property{Verdict: Violation, Detail: detail, Lock: x.locks[g.lock].name, At: resumed, Count: len(x.resumed),
		Size: resumed - first.to, Events: sortedUnique([]int{int(g.okEvent), int(first.endEvent), int(first.resumeEvent)})}
}
