package replica

// This file previews the probes of an application while it is being measured.

import (
	"cmp"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
)

// SideBySide reports whether several runs of the application may be in progress at once.
func (e *Planner) SideBySide() bool {
	return !Collide(e.Subject.Application, e.Scenario.Backend, e.Backends)
}

// PreviewWith previews the probes in their order, with the profile m; see workload.Explorer.Preview. It
// does nothing if a preview could not run beside the measurement.
func (e *Planner) PreviewWith(probes []script.Probe, m history.Profile) {
	if !e.SideBySide() {
		return
	}
	for i := range probes {
		probes[i].Profile = m
	}
	e.Preview(e.ForContract(probes...))
}

// PreviewLikely is like PreviewWith, but takes only the probes that are likely to find a bug, the likeliest
// first. If the user has selected probes by name, it previews those instead.
//
// The probe "crash", with which the takeover is measured, comes before all others if it is among the
// given probes. If nobody takes over, the measurement waits for over a minute, and the preview tells
// the user much sooner.
func (e *Planner) PreviewLikely(probes []script.Probe, crash script.Probe, m history.Profile) {
	rank := func(p script.Probe) (rank int, likely bool) {
		if p.Name() == crash.Name() {
			return -1, true
		}
		return workload.Yield(e.Scenario.Kind, p)
	}
	var chosen []script.Probe
	for _, p := range probes {
		if _, likely := rank(p); likely || len(e.Only) > 0 {
			chosen = append(chosen, p)
		}
	}
	slices.SortStableFunc(chosen, func(a, b script.Probe) int {
		rankA, _ := rank(a)
		rankB, _ := rank(b)
		return cmp.Compare(rankA, rankB)
	})
	e.PreviewWith(chosen, m)
}
