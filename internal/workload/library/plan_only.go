package library

// This file extends the user's selection of probes (workload.Exploration.Only) to follow-ups. A
// follow-up is a probe with a continuation or a second fault. Its parent is the same probe without
// that addition. A follow-up is planned only once its parent has run. So a name that selects a
// follow-up must select the parent too.

import (
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
)

// CheckName returns an error if the name can select no probe of any library.
func (Workload) CheckName(name string) error {
	const subjects = "a library"
	if _, second, ok := strings.Cut(name, "/then/"); ok {
		if err := workload.CheckName("then/"+second, possibleSecondFaults(), subjects); err != nil {
			return err
		}
	}
	parent := workload.ParentName(name)
	return workload.CheckName(parent, possibleProbes(parent), subjects)
}

// possibleProbes returns the probes with at most one fault that some library may have. There is no end
// to the generated scripts, so it includes only those that the given name could mean.
func possibleProbes(name string) (probes []script.Probe) {
	first, _, _ := strings.Cut(name, "/")
	for _, s := range script.Alternatives(first) {
		probes = append(probes, script.Probe{Script: s.String()})
	}
	// The name of a probe with a fault may begin with its script, in place of its step; see planStep.
	if step := (script.Probe{Script: first}).FindStep(); step.Name != "" {
		probes = append(probes, possibleFaults(step, first)...)
	}
	return append(probes, namedProbes()...)
}

// namedProbes returns the hand-written scripts, and the probes whose names begin with their steps.
var namedProbes = sync.OnceValue(func() (probes []script.Probe) {
	for _, s := range script.Scripts() {
		probes = append(probes, script.Probe{Script: s.Name})
	}
	for _, step := range script.Steps() {
		probes = append(probes, possibleFaults(step, step.Name)...)
	}
	return probes
})

// possibleSecondFaults returns a probe for each second fault, whose name is that of the second fault.
func possibleSecondFaults() (probes []script.Probe) {
	for _, step := range script.Steps() {
		probes = append(probes, possibleFaults(step, "then")...)
	}
	return probes
}

// possibleFaults returns the probes at the start of the step and at its first request. Their names begin
// with the given label.
func possibleFaults(step script.Step, label string) (probes []script.Probe) {
	for _, index := range []int{0, 1} {
		p := script.Probe{Point: script.Point{Step: label, Index: index}}
		for p.Fault, p.Reaction = range step.Faults(fault.Trigger{Nth: index}, time.Second) { // no name depends on the lease
			probes = append(probes, p)
		}
	}
	return probes
}

// lookUp returns the planned probes that a name from e.Only selects. For the name of a follow-up, it
// returns the parent. If no probe matches, it returns the substitute that scriptInstead finds, if
// any.
func (e *planner) lookUp(name string) []workload.Planned {
	parent := workload.ParentName(name)
	// Follow-ups are not planned yet, so save the name for selectsFollowUp to match later. Do not
	// save the exact name of a parent, because that name is meant to select the parent alone, and as
	// a prefix it would match all of the parent's follow-ups.
	if name != parent || e.Find(name) == nil {
		e.followed = append(e.followed, name)
	}
	if found := e.LookUp(parent); len(found) > 0 {
		return found
	}
	return e.scriptInstead(parent)
}

// scriptInstead finds a substitute for the named probe if the victim sends no request in the probe's
// step. For example, a user fixes a bug by removing the step's only request, and then selects the
// probe that had failed. That probe no longer exists, but its name should not be an error.
//
// The substitute plays the step's script without a fault. The result is nil if there is no
// substitute.
func (e *planner) scriptInstead(name string) []workload.Planned {
	step, variant := workload.SplitName(name)
	atRequest := func(x workload.Planned) bool { return x.Probe().Point.Step == step && x.Probe().Fault.AtRequest() }
	plain := e.Find(e.scriptOf[step])
	// There is no substitute if the step is unknown, or still has requests to probe.
	if plain == nil || slices.ContainsFunc(e.Plan(), atRequest) {
		return nil
	}
	// Accept the name only if it ends in a fault and a reaction with which the step would be probed
	// if it had a request. A misspelled name thus remains an error.
	for f, reaction := range plain.Probe().FindStep().Faults(fault.Trigger{Nth: 1}, e.Scenario.TTL.D()) {
		if variant == path.Join(string(f.Effect), string(reaction)) {
			e.NoteNotTested(name, "the step has no request to probe, so its script was run without a fault")
			return []workload.Planned{plain}
		}
	}
	return nil
}

// neededSites returns those of the sites that must be run in order to plan the selected probes. It must
// be called when the plan has the scripts without faults, and nothing else. The first site, an acquire
// of a free lock, is always needed, because checkProxied uses its requests.
func (e *planner) neededSites(sites []string) []string {
	faults := filter(e.Only, func(name string) bool { return e.Find(name) == nil })
	switch {
	case len(e.Only) > 0 && len(faults) == 0:
		return sites[:1]
	case len(e.Only) == 0 || e.Simulated() || e.Exhaustive:
		// A simulated site costs nothing. A baseline needs the very IDs of a whole run, and an ID may
		// name the requests of any site.
		return sites
	}
	stepOf := func(site string) script.Step { return script.Probe{Script: site}.FindStep() }
	// last has the index of the last needed site of each kind of call. The earlier sites of that kind are
	// needed too, because they decide which of its requests get probes. So is the first site of every
	// kind, because the ID of a finding names the requests of the call that it blames.
	last := map[string]int{}
	for i, site := range slices.Backward(sites) {
		last[string(stepOf(site).Call)] = i
	}
	for _, name := range faults {
		step, variant := workload.SplitName(name)
		i := slices.IndexFunc(sites, func(site string) bool { return site == step || stepOf(site).Name == step })
		if i < 0 || variant == "" { // the name may select probes of any site, or their follow-ups
			return sites
		}
		call := string(stepOf(sites[i]).Call)
		last[call] = max(last[call], i)
	}
	return filter(sites, func(site string) bool { return slices.Index(sites, site) <= last[string(stepOf(site).Call)] })
}

// selectsFollowUp reports whether Only selects the follow-up p.
func (e *planner) selectsFollowUp(p script.Probe) bool {
	return len(e.Only) == 0 || slices.ContainsFunc(e.followed, func(name string) bool {
		if name != workload.ParentName(name) {
			// The name is that of a follow-up, so compare only its continuation or second fault, and
			// not the part that names the parent. For example, the user may have named a follow-up of
			// "release/3/delay-request", although the release now has only two requests. lookUp has
			// then selected the same fault at those two requests, and their follow-ups must match.
			return strings.HasSuffix(p.Name(), strings.TrimPrefix(name, workload.ParentName(name)))
		}
		return workload.Matches(p, name)
	})
}
