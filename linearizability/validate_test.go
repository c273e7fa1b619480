package linearizability

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/historytest"
)

// TestValidateSequences also checks each history in parts, where earlier events are forgotten.
func TestValidateSequences(t *testing.T) {
	const later = "; acquire c2 20-21; release c2 22-23; acquire c2 24-25; release c2 26-27; inspect c2 28-29;"
	for _, c := range readCases(t, "malformed") {
		p, h := historytest.Parse(strings.ReplaceAll(c.script, "...", later))
		whole := Check(t.Context(), p, h)
		if c.want == "valid" && whole.Malformed != "" || c.want != "valid" && !strings.Contains(whole.Malformed, c.want) {
			t.Errorf("%s: %q, want %q", c.where, whole.Malformed, c.want)
		}
		parts, _, _ := eventByEvent(p, h)
		if parts.Malformed != whole.Malformed || whole.Malformed != "" && fmt.Sprint(parts) != fmt.Sprint(whole) {
			t.Errorf("%s: in parts %+v, whole %+v", c.where, parts, whole)
		}
	}
}
