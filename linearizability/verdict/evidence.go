package verdict

import (
	"maps"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/humanize"
)

// Evidence counts the cases that a property's result is based on. A case is a grant, a call or a
// response, depending on the property. docs/reference/evidence.md lists the units, the reasons for an
// exemption, and the bound of each.
type Evidence struct {
	// Checked is the number of cases that could have violated the property, including those
	// that did. A property is never OK if it is 0.
	Checked int `json:"checked"`
	// Exempted is the number of cases that were wholly or partly exempt from the check, by
	// reason. It is nil if there were none.
	Exempted map[string]int `json:"exempted,omitempty"`
}

// Plus returns the sum of e and o without modifying either.
func (e Evidence) Plus(o Evidence) Evidence {
	sum := Evidence{Checked: e.Checked + o.Checked, Exempted: maps.Clone(e.Exempted)}
	for reason, n := range o.Exempted {
		sum.Exempt(reason, n)
	}
	return sum
}

// Exempt adds n cases that were exempt for a reason.
func (e *Evidence) Exempt(reason string, n int) {
	if n <= 0 {
		return
	}
	if e.Exempted == nil {
		e.Exempted = map[string]int{}
	}
	e.Exempted[reason] += n
}

// Counts returns the counts as text, such as "checked 12; exempted 2 disturbed, 1 stalled".
func (e Evidence) Counts() string {
	text := "checked " + humanize.Count(int64(e.Checked))
	var exempted []string
	for _, reason := range slices.Sorted(maps.Keys(e.Exempted)) {
		exempted = append(exempted, humanize.Count(int64(e.Exempted[reason]))+" "+reason)
	}
	if len(exempted) > 0 {
		text += "; exempted " + strings.Join(exempted, ", ")
	}
	return text
}
