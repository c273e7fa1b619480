package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
)

// mechanism groups the runs of a sweep that failed in the same way.
type mechanism struct {
	Property string `json:"property"`
	// Cause is a clause that explains the violation, or "" if only the property is known.
	Cause string `json:"cause,omitempty"`
	Seeds int    `json:"seeds"`
	First uint64 `json:"first_seed"`
	// Faults lists the fault kinds of the shrunk run. It is nil if no run was shrunk, and
	// empty if no fault is needed.
	Faults []fault.Kind `json:"faults"`
}

// mechanismsOf returns the failure mechanisms of a sweep, most frequent first.
func mechanismsOf(s *harness.Summary) []mechanism {
	var all []mechanism
	for _, m := range s.Mechanisms {
		one := mechanism{Property: m.Property, Cause: m.Cause, Seeds: m.Seeds, First: m.Run.Scenario.Seed}
		if m.Shrunk != nil {
			one.Faults = append([]fault.Kind{}, m.Shrunk.Scenario.Plan.Kinds()...)
		}
		all = append(all, one)
	}
	slices.SortStableFunc(all, func(a, b mechanism) int { return cmp.Compare(b.Seeds, a.Seeds) })
	return all
}

// mechanisms writes each failure mechanism with its number of seeds.
func (t *terminal) mechanisms(all []mechanism) {
	if len(all) == 0 {
		return
	}
	t.line("")
	t.line(indent + "how they failed")
	width := 0
	for _, m := range all {
		width = max(width, len(strconv.Itoa(m.Seeds)))
	}
	for _, m := range all {
		head := fmt.Sprintf("%s%*d x  ", indent, width, m.Seeds)
		t.hanging(head, len(head), m.String())
	}
}

func (m mechanism) String() string {
	text := m.Property
	if m.Cause != "" {
		text += ": " + m.Cause
	}
	text += "; seed " + strconv.FormatUint(m.First, 10)
	switch {
	case m.Faults == nil:
	case len(m.Faults) == 0:
		text += ", shrunk to no faults"
	default:
		text += ", shrunk to " + joinKinds(m.Faults)
	}
	return text
}

// steps writes the store operations and events that led to a violation.
func (t *terminal) steps(r *harness.Result) {
	if r == nil || r.Scenario.Subject == "" {
		return
	}
	steps := harness.Steps(r)
	if len(steps) == 0 {
		return
	}
	t.line("")
	t.line(indent + "what happened with " + r.Scenario.Label())
	for _, s := range steps {
		head := fmt.Sprintf("%s%11.6fs  %-6s", indent, s.At.Seconds(), s.Who())
		t.hanging(head, len(head), s.Text)
	}
}
