package leader

// This file compares the kind of lease that the user has declared with the measurement. A wrong
// declaration would excuse real bugs, so a run that contradicts it cannot be OK.

import (
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
)

// contradiction says how the profile m, or the run in which the leader crashed, contradicts the declared kind
// of lease. It returns "" if neither does. The run is nil if no crash was measured.
func contradiction(declared history.LeaseKind, m history.Profile, crash *executor.Result) string {
	const declareExpiry = "if it expires, use --lease renewed or fixed, with --ttl"
	switch {
	case declared == history.Fixed && m.Renewed:
		return "the lease is declared fixed, but it was extended while it was held; use --lease renewed or connection"
	case crash == nil:
	case declared == history.Connection && (m.Permanent || keptOut(m.Work, crash, crashedBy(crash))):
		return "the lease is declared to end with its connection, but it outlasted a crash; " + declareExpiry
	case declared == history.Permanent && !m.Permanent:
		return "the lease is declared permanent, but a standby took over after a crash; " + declareExpiry
	}
	return ""
}

// crashedBy returns the time by which the server has learned of the victim's crash in r, or 0 if there is none.
func crashedBy(r *executor.Result) time.Duration {
	for _, e := range r.History {
		if e.Op == history.OpExit && e.Client == script.Victim && e.Phase == history.Info {
			// The server may learn late of the crash if the host stalls.
			return e.Time() + r.Params.Stalled(e.Time(), r.Params.End)
		}
	}
	return 0
}
