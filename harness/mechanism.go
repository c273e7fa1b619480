package harness

import (
	"cmp"
	"slices"

	"github.com/lockproof/lockproof/linearizability"
)

// Mechanism is one way in which a lock broke in a sweep. Failing runs that have it in common
// differ only in times and clients.
type Mechanism struct {
	// Property is the violated property.
	Property string
	// Cause says what let it happen, in one clause; "" if only the property is known.
	Cause string
	// Seeds is the number of runs that failed in this way, and Run the first of them.
	Seeds int
	Run   *Result
	// Shrunk is the smallest run that was found to fail in the same way; nil unless
	// Sweep.Shrink is set.
	Shrunk *Result
}

// mechanism returns how r failed.
func (r *Result) mechanism() Mechanism {
	m := Mechanism{Cause: r.Cause, Seeds: 1, Run: r}
	for _, p := range r.Verdict.Properties {
		if p.Verdict == linearizability.Violation && !p.Informational {
			m.Property = p.Name
			break
		}
	}
	return m
}

func (m *Mechanism) same(o *Mechanism) bool { return m.Property == o.Property && m.Cause == o.Cause }

// addMechanism adds one to a list, which has each once. It keeps a copy of the run only if
// that is the first.
func addMechanism(all []Mechanism, m Mechanism) []Mechanism {
	i := slices.IndexFunc(all, func(o Mechanism) bool { return o.same(&m) })
	if i < 0 {
		m.Run = m.Run.keep()
		return append(all, m)
	}
	all[i].Seeds += m.Seeds
	if m.Run.Scenario.Seed < all[i].Run.Scenario.Seed {
		all[i].Run = m.Run.keep()
	}
	return all
}

// byFirstSeed sorts mechanisms by their first seeds.
func byFirstSeed(a, b Mechanism) int {
	return cmp.Compare(a.Run.Scenario.Seed, b.Run.Scenario.Seed)
}
