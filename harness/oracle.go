package harness

import (
	"fmt"
	"strings"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
)

// APIContract is the name of the property that a subject checks itself, through [subjects.Oracle].
// Only such a subject has it, and it cannot be checked again from the history.
const APIContract = "api-contract"

// oracle implements subjects.Oracle for one incarnation of a client.
type oracle struct {
	c *client
	w *sim.World
}

func (o oracle) Record(key string) []byte {
	rec, _ := o.w.Peek(key)
	return rec.Value
}

func (o oracle) Wall() time.Duration { return sim.Epoch + o.w.Now() }

func (o oracle) Check(ok bool, format string, args ...any) {
	k := &o.c.run.contract
	if o.c.crashed() {
		return
	}
	k.checked++
	if ok {
		return
	}
	k.violations++
	if k.violations == 1 {
		k.at, k.client, k.detail = int64(o.w.Now()), o.c.index, fmt.Sprintf(format, args...)
	}
}

// contractCheck counts the cases of APIContract in a run, and keeps the first violation.
type contractCheck struct {
	checked, violations int
	at                  int64
	client              int
	detail              string
}

// addTo adds the property to r. It also names the features of the run in each violation.
func (k *contractCheck) addTo(r *Result) {
	p := verdict.Property{
		Name: APIContract, Class: verdict.Notice, Verdict: verdict.OK,
		Detail: humanize.Counted(k.checked, "call") + " did what the API documents", Evidence: verdict.Evidence{Checked: k.checked},
	}
	switch {
	case k.violations > 0:
		p.Verdict, p.At, p.Count = verdict.Violation, k.at, k.violations
		p.Detail = fmt.Sprintf("at %s, %s %s", humanize.Time(k.at), ownerName(k.client), k.detail)
		p.Events = lastEventOf(r.History, k.client, k.at)
		r.Verdict.Verdict, r.Verdict.Vacuous = verdict.Violation, ""
	case k.checked == 0:
		p.Verdict, p.Detail = verdict.NotApplicable, "nothing happened that could have violated it"
	}
	r.Verdict.Properties = append(r.Verdict.Properties, p)
	for i := range r.Verdict.Properties {
		if p := &r.Verdict.Properties[i]; p.Verdict == verdict.Violation && !p.Informational && len(r.Scenario.Features) > 0 {
			p.Detail += "; features: " + strings.Join(r.Scenario.Features, ", ")
		}
	}
}

// lastEventOf returns the index of a client's last event up to the given time, if there is one.
func lastEventOf(h history.Events, client int, at int64) []int {
	for i := len(h) - 1; i >= 0; i-- {
		if h[i].At <= at && h[i].Client == client && h[i].Op != history.OpTamper {
			return []int{i}
		}
	}
	return nil
}
