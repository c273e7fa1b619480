package fault

import (
	"fmt"
	"strings"
)

// Plan is a list of faults, ordered by start.
type Plan []Fault

// String returns the plan as text, one fault per line, each ending with a newline. [Parse] reads it back.
func (p Plan) String() string {
	var b strings.Builder
	for _, f := range p {
		b.WriteString(f.String())
		b.WriteByte('\n')
	}
	return b.String()
}

// Parse parses a plan in the format of [Plan.String]: one fault per line. Blank lines and comments
// starting with # are ignored. Errors include the line number.
//
// Each fault is validated on its own ([Fault.Validate]). Parse does not sort the plan or check for
// overlaps.
func Parse(text string) (Plan, error) {
	var plan Plan
	number := 0
	for line := range strings.Lines(text) {
		number++
		line, _, _ = strings.Cut(line, "#")
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		f, err := parseFault(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", number, err)
		}
		plan = append(plan, f)
	}
	return plan, nil
}
