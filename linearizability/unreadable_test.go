package linearizability

import (
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func TestUnreadableRequestsLeaveOnlySeenWorkToJudge(t *testing.T) {
	const why = "a connection of c1 is encrypted with TLS"
	for text, want := range map[string][2]verdict.Status{ // if all requests were read, and if not
		"0 work 1 3; 0 cut 2 9; 1 work 5 30": {verdict.OK, verdict.Unknown},
		"0 work 1 2; 0 killed 2":             {verdict.Violation, verdict.Unknown},
		"0 work 1 30; 1 work 2 30":           {verdict.Violation, verdict.Violation},
	} {
		h, _ := workHistory(t, text)
		lease := history.Duration(3 * time.Second)
		profile := history.Profile{Lease: lease, Takeover: lease, Renewed: true, Work: history.Work{Every: lease / 30}}
		for i, unreadable := range []string{"", why} {
			v := Check(t.Context(), history.Params{TTL: lease.D(), End: 30 * time.Second, Profile: &profile, Unreadable: unreadable}, h)
			if v.Verdict != want[i] || v.Verdict == verdict.Unknown && !strings.Contains(v.Vacuous, why) {
				t.Errorf("%s, unreadable %q: got %v (%s), want %v", text, unreadable, v.Verdict, v.Vacuous, want[i])
			}
		}
	}
}
