package harness

import (
	"context"
	"strings"
	"time"

	"github.com/lockproof/lockproof/linearizability"
)

// stuck returns the result of a run in which the subject got stuck: it loops forever, or blocks
// outside of its Runtime and Store. That is a violation by the subject, and not an error that
// would end a sweep.
//
// The stuck goroutine cannot be stopped and may still record events. So the memory of this run is
// not reused, and the world is not accessed any more.
func (r *run) stuck(ctx context.Context, cause error) *Result {
	r.rec.close()
	end := time.Duration(0)
	if last := len(r.rec.history) - 1; last >= 0 {
		end = time.Duration(r.rec.history[last].At)
	}
	result := &Result{
		Scenario: r.scenario, SubjectDigest: r.subject.Digest, SubjectFile: r.subject.File,
		Server: r.server(), Params: r.params(end), History: r.rec.history, Stuck: cause.Error(),
	}
	result.Params.HealAt = min(result.Params.HealAt, end)
	r.check(ctx, result, new(linearizability.Checker))
	result.overrule(linearizability.CallReturns, linearizability.Violation, "a call of the subject got stuck at "+end.String()+
		": it loops forever or blocks outside of its Runtime and Store, "+innermost(result.Stuck))
	result.Counters = Counters{Events: int64(len(result.History)), Virtual: end}
	return result
}

// innermost names the first function on a stack that is not part of the standard library.
func innermost(stack string) string {
	for line := range strings.Lines(stack) {
		line = strings.TrimSpace(line)
		name, _, call := strings.Cut(line, "(")
		if call && strings.Contains(name, "/") && !strings.Contains(line, " ") {
			return "in " + line[:strings.LastIndex(line, "(")]
		}
	}
	return "in an unknown function"
}
