package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
)

// Mechanism is one way in which runs of a sweep failed.
type Mechanism struct {
	Property string `json:"property"`
	// Cause says what let it happen, in one clause; "" if only the property is known.
	Cause string `json:"cause,omitempty"`
	Seeds int    `json:"seeds"`
	First uint64 `json:"first_seed"`
	// Faults are the kinds of faults of the smallest run that fails in this way. nil: that was
	// not looked for. Empty: it needs none.
	Faults []fault.Kind `json:"faults"`
}

// mechanismsOf returns the ways in which a sweep failed, the most frequent first.
func mechanismsOf(s *harness.Summary) []Mechanism {
	var all []Mechanism
	for _, m := range s.Mechanisms {
		one := Mechanism{Property: m.Property, Cause: m.Cause, Seeds: m.Seeds, First: m.Run.Scenario.Seed}
		if m.Small != nil {
			one.Faults = append([]fault.Kind{}, m.Small.Scenario.Plan.Kinds()...)
		}
		all = append(all, one)
	}
	slices.SortStableFunc(all, func(a, b Mechanism) int { return cmp.Compare(b.Seeds, a.Seeds) })
	return all
}

// mechanisms says in how many runs the same thing happened, and what it takes.
func (t *terminal) mechanisms(all []Mechanism) {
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

func (m Mechanism) String() string {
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
		text += ", shrunk to " + kindsText(m.Faults)
	}
	return text
}

// steps writes what happened in a run that failed: its store operations and the events of the
// violation.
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
