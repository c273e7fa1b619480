package explore

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/script"
)

// selectEntries makes the entries optional that Only neither selects nor needs for their follow-ups.
func (e *engine) selectEntries() error {
	if len(e.Only) == 0 {
		return nil
	}
	for _, x := range e.entries {
		x.optional = true
	}
	for _, name := range e.Only {
		found, exact := e.lookUp(parentName(name))
		switch {
		case len(found) == 0 && e.Incomplete == "": // or the name may be of a step that was not reached
			return fmt.Errorf("%q selects no probe of this lock, by the beginning of its name or by its fault", name)
		case name != parentName(name) || !exact:
			e.followed = append(e.followed, name)
		}
		for _, x := range found {
			x.optional = false
		}
	}
	return nil
}

// lookUp returns the entries that a name selects, and whether it is the name of one.
func (e *engine) lookUp(name string) (found []*entry, exact bool) {
	if x := e.named[name]; x != nil {
		return []*entry{x}, true
	}
	found = filter(e.entries, func(x *entry) bool { return matches(x.probe, name) })
	if len(found) == 0 {
		found = e.nearest(name)
	}
	return found, false
}

// nearest returns the entries that stand in for a probe whose request is gone, as it may be after a fix: those with the
// same fault elsewhere in its step or, if the step has no requests left, its script.
func (e *engine) nearest(name string) []*entry {
	step, rest, _ := strings.Cut(name, "/")
	_, variant, _ := strings.Cut(rest, "/")
	inStep := filter(e.entries, func(x *entry) bool { return x.probe.Point.Step == step })
	if found := filter(inStep, func(x *entry) bool { return strings.HasSuffix(x.probe.Name(), "/"+variant) }); len(found) > 0 {
		e.note(fmt.Sprintf("this lock has no request for the probe %s, so the nearest ones were run", name))
		return found
	}
	plain := e.named[e.scriptOf[step]]
	if plain == nil || slices.ContainsFunc(inStep, func(x *entry) bool { return x.probe.Fault.AtRequest() }) {
		return nil
	}
	for f, reaction := range plain.probe.FindStep().Faults(fault.Trigger{Nth: 1}, e.Scenario.TTL.D()) {
		if variant == path.Join(string(f.Effect), string(reaction)) {
			e.noteNotTested(name, "the step has no request to probe, so its script was run without a fault")
			return []*entry{plain}
		}
	}
	return nil
}

// matches reports whether name begins that of p, or is that of its fault, its reaction or both.
func matches(p script.Probe, name string) bool {
	effect, reaction := p.FaultName(), string(p.Reaction)
	return strings.HasPrefix(p.Name(), name) || slices.Contains([]string{effect, reaction, effect + "/" + reaction}, name)
}

// parentName returns the name of a probe without its continuation or its second fault.
func parentName(name string) string {
	name, _, _ = strings.Cut(name, "/then/")
	i := strings.LastIndex(name, "/")
	if _, err := script.Parse(name[i+1:]); err == nil && i > 0 {
		return name[:i]
	}
	return name
}

// selectsFollowUp reports whether Only selects a probe with a continuation or a second fault.
func (e *engine) selectsFollowUp(p script.Probe) bool {
	return len(e.Only) == 0 || slices.ContainsFunc(e.followed, func(name string) bool {
		if name != parentName(name) {
			return strings.HasSuffix(p.Name(), strings.TrimPrefix(name, parentName(name)))
		}
		return matches(p, name)
	})
}
