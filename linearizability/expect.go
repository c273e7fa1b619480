package linearizability

import (
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// expectations checks that each call of a race had the result that its file expects. A file is written for a
// host that runs. After a long stall, a lease may have expired that the file takes to be held, so the result
// says nothing about the lock.
func expectations(p *timeline.Pass) {
	for i, e := range p.Index.Events {
		if e.Op != history.OpExpect || p.Exempts(p.Stalled(0, e.Time(), limits.LongStall(p.TTL)) && e.Phase == history.Fail, index.ExemptStalled) {
			continue
		}
		p.Tally.Count(index.NotExempt)
		if e.Phase == history.Fail {
			s := verdict.Symptom{Kind: verdict.Unexpected, Client: e.Client, At: e.Time(), Events: []int{i}}
			s.Note, s.Detail = "not the expected result", e.Detail
			p.Symptoms = append(p.Symptoms, s)
		}
	}
}

// assertions checks that all assertions of the subject about its own calls have held.
func assertions(p *timeline.Pass) {
	a := p.Assertions
	p.Tally[index.NotExempt] = a.Checked
	p.Held("%s did what the API documents", humanize.Counted(a.Checked, "call"))
	if a.Failed > 0 {
		s := verdict.Symptom{Kind: verdict.APIContract, Note: "not as documented", Client: a.Client, At: a.At.D(), Count: a.Failed}
		last := p.LastEvent(a.Client, s.At, history.OpAcquire, history.OpRenew, history.OpRelease, history.OpInspect, history.OpClose)
		p.Report(s, []int{last}, "%s, at %s", a.Detail, index.Text(s.At))
	}
}
