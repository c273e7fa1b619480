package linearizability

import (
	"context"
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// renewalOff checks that the lock does not renew a lease acquired with renewal disabled. A
// program that relies on such a lease to expire would wait forever.
func (c *Checker) renewalOff(_ context.Context, p *history.Params) Property {
	x := &c.index
	if !p.Promises.RenewalOff {
		return Property{Verdict: NotApplicable, Detail: "not promised: renewal cannot be switched off"}
	}
	checked, count := 0, 0
	for i := range x.grants {
		if !x.grants[i].renews {
			checked++
		}
	}
	if checked == 0 || checked == len(x.grants) {
		// If no grant has Renews set, the recorder may not support the field.
		x.tally[exemptNotMeasured] = checked
		return Property{Verdict: NotApplicable, Detail: "no lease was taken without renewal, beside others"}
	}
	x.tally[notExempt] = checked
	property := Property{Verdict: OK, Detail: humanize.Counted(checked, "lease") + " without renewal, none renewed by the lock"}
	for i := range x.h {
		e := &x.h[i]
		if e.Op != history.OpRenew || !e.Renews {
			continue
		}
		at, _ := x.byGrant.get(e.Grant)
		g := &x.grants[at]
		if g.renews {
			continue
		}
		if count++; count == 1 {
			property = Property{Verdict: Violation, Lock: e.Lock, At: e.At, Events: []int{int(g.okEvent), i},
				Detail: fmt.Sprintf("c%d acquired %s without renewal (grant %d), but the lock renewed it at %s", g.client, e.Lock, g.id, humanize.Time(e.At))}
		}
	}
	property.Count = count
	return property
}
