package liveness

import (
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// shutdownFrees warns if the server refused the release of a leader that was shutting down, and the lock then stayed
// taken. A reply may only look like a refusal, so another replica must have asked for the lock in vain.
func shutdownFrees(p *timeline.Pass) {
	h := p.Index.Events
	for i, release := range h {
		if release.Op != history.OpRequest || !release.Refused {
			continue
		}
		led := p.LastEvent(release.Client, release.Time(), history.OpWork, history.OpStart)
		if led < 0 || h[led].Op != history.OpWork {
			continue
		}
		next := led + slices.IndexFunc(h[led:], func(e history.Event) bool { return e.Op == history.OpWork && e.Client != release.Client })
		asked := i + slices.IndexFunc(h[i:], func(e history.Event) bool { return e.Op == history.OpRequest && e.Client != release.Client })
		if asked < i || next < asked {
			continue
		}
		at := h[next].Time()
		if p.Exceeds(h[asked].Time(), at, max(limits.FirstUnit(p.Profile.Work), limits.LeastLeaseLeft(p.TTL))) {
			s := verdict.Symptom{Kind: verdict.NotFreed, Grade: verdict.GradeWarning, Note: "has waited out the lease", Client: h[next].Client, At: at}
			p.Report(s, []int{i, asked, next}, "took over only %s after the server had refused the release of c%d",
				index.Text(at-release.Time()), release.Client)
		}
	}
}
