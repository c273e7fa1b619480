package probe

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/script"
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
			return fmt.Errorf("no probe has a name that begins with %s", name)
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
	step, rest, _ := strings.Cut(name, "/")
	_, variant, _ := strings.Cut(rest, "/")
	effect, reaction, _ := strings.Cut(variant, "/")
	valid := slices.Contains(fault.Effects(), fault.Effect(effect)) && script.Reaction(reaction).Valid()
	// The request that a name refers to may be gone from a version that has been fixed.
	for i, selects := range []func(p script.Probe) bool{
		func(p script.Probe) bool { return p.Name() == name },
		func(p script.Probe) bool { return matches(p, name) },
		func(p script.Probe) bool { return p.Point.Step == step && strings.HasSuffix(p.Name(), "/"+variant) },
		func(p script.Probe) bool { return p.Name() == e.scriptOf[step] && valid },
	} {
		found = filter(e.entries, func(x *entry) bool { return selects(x.probe) })
		if len(found) > 0 && i > 1 {
			e.note(fmt.Sprintf("this lock has no request for the probe %s, so the nearest ones were run", name))
		}
		if len(found) > 0 {
			return found, i == 0
		}
	}
	return nil, false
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
