package workload

// This file lets the user run only some probes of the plan. The user selects them by the names in
// Exploration.Only.

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/script"
)

// Select restricts the plan to the probes that the names in e.Only select. It marks all other probes
// as optional, which means that they run only if they are needed to shrink a finding. Select does
// nothing if e.Only is empty. A workload calls it once, after it has added its probes.
//
// The parameter lookUp returns the probes that a name selects. If lookUp is nil, Select uses
// e.LookUp. Select returns an error if a name selects nothing, unless e.Incomplete is set.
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
		// If e.Incomplete is set, the plan may lack probes. For example, a measurement may have ended
		// before the release, so that no probes of the release were planned. A name that selects nothing
		// may then still be correct.
		if len(found) == 0 && e.Incomplete == "" {
			return fmt.Errorf("%q selects no probe of this lock, by the beginning of its name or by its fault", name)
		}
		for _, x := range found {
			x.SetOptional(false)
		}
	}
	return nil
}

// SelectEarly is like Select, for a plan that is not complete yet. A name that selects nothing is no error.
func (e *Exploration) SelectEarly() {
	for _, x := range e.Plan() {
		selects := func(name string) bool {
			return x.Probe().Name() == name || e.Find(name) == nil && Matches(x.Probe(), name)
		}
		x.SetOptional(len(e.Only) > 0 && !slices.ContainsFunc(e.Only, selects))
	}
}

// LookUp returns the planned probe with the given name. Failing that, it returns all planned probes
// for which Matches is true. Failing that too, it returns the probes that have the same fault and
// reaction as the named one, at other requests of the same step. It then tells the user so.
func (e *Exploration) LookUp(name string) []Planned {
	if x := e.Find(name); x != nil {
		return []Planned{x}
	}
	if found := e.Where(func(x Planned) bool { return Matches(x.Probe(), name) }); len(found) > 0 {
		return found
	}
	// The named probe may be aimed at a request that the lock no longer sends, for example after a
	// bug fix.
	nearest := e.Where(func(x Planned) bool { return standsIn(x.Probe(), name) })
	if len(nearest) > 0 {
		e.Note(fmt.Sprintf("this lock has no request for the probe %s, so the nearest ones were run", name))
	}
	return nearest
}

// standsIn reports whether p has the step, the fault and the reaction of the named probe.
func standsIn(p script.Probe, name string) bool {
	step, variant := SplitName(name)
	return p.Point.Step == step && strings.HasSuffix(p.Name(), "/"+variant)
}

// CheckName returns an error if the name selects none of the possible probes, by the rules of
// Exploration.LookUp. A possible probe at one request stands for that probe at every request of its
// step. The subjects parameter names the workload's subjects in the error, as in "a library".
func CheckName(name string, possible []script.Probe, subjects string) error {
	// The subject has not been asked yet, so allow for any bound on the skew of its clocks.
	for _, p := range possible {
		possible = append(possible, p.ForContract(history.Contract{MaxClockSkew: 1})[1:]...)
	}
	_, rest, _ := strings.Cut(name, "/")
	number, _, _ := strings.Cut(rest, "/")
	index, _ := strconv.Atoi(number) // 0 if the name has no number
	renumber := func(p script.Probe) script.Probe {
		if p.Point.Index > 0 && index > 0 {
			p.Point.Index = index
		}
		return p
	}
	if slices.ContainsFunc(possible, func(p script.Probe) bool { return Matches(renumber(p), name) || standsIn(p, name) }) {
		return nil
	}
	var names []string
	for _, p := range possible {
		names = append(names, renumber(p).Name(), p.Point.Step, p.FaultName(), string(p.Reaction), path.Join(p.FaultName(), string(p.Reaction)))
	}
	hint := ""
	if near := fault.Nearest(name, names); near != "" {
		hint = fmt.Sprintf("\ndid you mean %q?", near)
	}
	return fmt.Errorf("%q selects no probe of %s%s", name, subjects, hint)
}

// SplitName returns what comes before and after the number in the name of a probe. That number says
// which request of the step the fault hits. For "release/3/delay-request/leaves", the results are
// the step "release", and "delay-request/leaves", which names the fault and the reaction.
func SplitName(name string) (step, variant string) {
	step, rest, _ := strings.Cut(name, "/")
	_, variant, _ = strings.Cut(rest, "/")
	return step, variant
}

// ParentName returns the name of a probe without its continuation or its second fault.
func ParentName(name string) string {
	name, _, _ = strings.Cut(name, "/then/")
	i := strings.LastIndex(name, "/")
	if _, err := script.Parse(name[i+1:]); err == nil && i > 0 {
		return name[:i]
	}
	return name
}

// Matches reports whether the given name selects the probe p. The name may be a prefix of the
// probe's name. It may also name the probe's fault, its reaction, or both, as in "partition/long".
func Matches(p script.Probe, name string) bool {
	effect := p.FaultName()
	reaction := string(p.Reaction)
	return strings.HasPrefix(p.Name(), name) || slices.Contains([]string{effect, reaction, effect + "/" + reaction}, name)
}
