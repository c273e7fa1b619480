package workload

// This file applies the user's selection of probes, Exploration.Only, to the plan.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/executor/script"
)

// Select leaves out the planned probes that no name in e.Only selects, by marking them as optional.
// It does nothing if e.Only is empty. A workload calls it once, after it has added its probes.
//
// The argument lookUp returns the probes that a name selects. If lookUp is nil, Select uses
// e.LookUp. Select returns an error if a name selects nothing, unless the exploration is incomplete.
func (e *Exploration) Select(lookUp func(name string) []Planned) error {
	if len(e.Only) == 0 {
		return nil
	}
	if lookUp == nil {
		lookUp = e.LookUp
	}
	for _, x := range e.Plan() {
		x.SetOptional(true)
	}
	for _, name := range e.Only {
		found := lookUp(name)
		// In an incomplete exploration, the name may belong to a step that was never reached.
		if len(found) == 0 && e.Incomplete == "" {
			return fmt.Errorf("%q selects no probe of this lock, by the beginning of its name or by its fault", name)
		}
		for _, x := range found {
			x.SetOptional(false)
		}
	}
	return nil
}

// LookUp returns the planned probe with the given name. Failing that, it returns all planned probes
// for which Matches is true. Failing that too, it returns the probes whose names differ from the
// given name only in the index of the request, and tells the user so.
func (e *Exploration) LookUp(name string) []Planned {
	if x := e.Find(name); x != nil {
		return []Planned{x}
	}
	if found := e.Where(func(x Planned) bool { return Matches(x.Probe(), name) }); len(found) > 0 {
		return found
	}
	// The named probe may be aimed at a request that the lock no longer sends, for example after a
	// bug fix.
	step, variant := SplitName(name)
	nearest := e.Where(func(x Planned) bool {
		return x.Probe().Point.Step == step && strings.HasSuffix(x.Probe().Name(), "/"+variant)
	})
	if len(nearest) > 0 {
		e.Note(fmt.Sprintf("this lock has no request for the probe %s, so the nearest ones were run", name))
	}
	return nearest
}

// SplitName returns what comes before and after the index of the request in the name of a probe.
// For "release/3/delay-request/leaves", these are "release" and "delay-request/leaves".
func SplitName(name string) (step, variant string) {
	step, rest, _ := strings.Cut(name, "/")
	_, variant, _ = strings.Cut(rest, "/")
	return step, variant
}

// Matches reports whether the given name selects the probe p. The name may be a prefix of the
// probe's name. It may also name the probe's fault, its reaction, or both, as in "partition/long".
func Matches(p script.Probe, name string) bool {
	effect := p.FaultName()
	reaction := string(p.Reaction)
	return strings.HasPrefix(p.Name(), name) || slices.Contains([]string{effect, reaction, effect + "/" + reaction}, name)
}
