package verdict

import (
	"maps"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/humanize"
)

// Evidence counts the cases that a property's result is based on. A case is one chance for the
// property to fail: a grant, a call or a response, depending on the property. A case is exempt if
// the history cannot show whether the lock was at fault, for example because a request got no
// reply. docs/reference/evidence.md says what a case is for each property, and lists the reasons
// for an exemption.
type Evidence struct {
	// Checked is the number of cases that could have violated the property, including the cases
	// that did. linearizability.Check never reports a property as OK if Checked is 0.
	Checked int `json:"checked"`
	// Exempted maps each reason for an exemption, such as "stalled", to the number of cases that were
	// exempt for that reason. A case counts even if only a part of it was exempt, such as a part of a
	// long wait. Exempted is nil if no case was exempt.
	Exempted map[string]int `json:"exempted,omitempty"`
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

// Plus returns the sum of e and o. It modifies neither.
func (e Evidence) Plus(o Evidence) Evidence {
	sum := Evidence{Checked: e.Checked + o.Checked, Exempted: maps.Clone(e.Exempted)}
	for reason, n := range o.Exempted {
		if sum.Exempted == nil {
			sum.Exempted = map[string]int{}
		}
		sum.Exempted[reason] += n
	}
	return sum
}
