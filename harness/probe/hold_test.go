package probe

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/subjects/protocol"
)

// On a store that rounds to seconds, a fixed lease lasts for one second in one run, and for nearly two in the next.
func TestLongLeaseIsNotTakenForRenewed(t *testing.T) {
	const ttl = time.Second
	for _, c := range []struct {
		declared protocol.LeaseKind
		lasted   time.Duration
		renewed  bool
	}{
		{protocol.Fixed, ttl * 19 / 10, false},
		{protocol.Fixed, 4 * ttl, true}, // the whole hold, whatever the adapter says
		{"", ttl * 19 / 10, true},
		{"", ttl * 11 / 10, false},
	} {
		var e engine
		e.subject.Lease, e.Scenario.TTL = c.declared, scenario.Duration(ttl)
		r := &harness.Result{History: history.Events{
			{Client: script.Victim, Op: history.OpAcquire, Phase: history.OK},
			{At: int64(c.lasted), Client: script.Contender, Op: history.OpAcquire, Phase: history.OK},
		}}
		r.Outcome = &harness.Outcome{Steps: []harness.StepSpan{{Step: script.StepHold, To: 3 * ttl}}}
		m := history.Profile{Takeover: scenario.Duration(ttl)}
		if e.measureHold(&m, r); m.Renewed != c.renewed {
			t.Errorf("declared %q, lasted %s: renewed is %t, want %t", c.declared, c.lasted, m.Renewed, c.renewed)
		}
	}
}
