package fault_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/docpage"
)

func TestReferencePage(t *testing.T) {
	var page strings.Builder
	var group fault.Group
	for _, kind := range fault.Kinds() {
		info := fault.Describe(kind)
		if info.Group != group {
			group = info.Group
			fmt.Fprintf(&page, "\n## Group `%s`\n\n| fault | effect | real servers |\n| --- | --- | --- |\n", group)
		}
		can := func(w fault.World) bool { ok, _ := fault.Injectable(kind, w); return ok }
		if !can(fault.Sim) && !kind.NeedsProtocol() {
			t.Errorf("the page says that the simulator injects every fault, but it lacks %s", kind)
		}
		var marks string
		if !info.Covered {
			marks += "*"
		}
		live := "no"
		if can(fault.LiveOneProcess) {
			live = "yes"
		} else if can(fault.LiveProcesses) {
			live = "processes"
		}
		fmt.Fprintf(&page, "| `%s`%s | %s | %s |\n", kind, marks, info.Summary, live)
	}
	docpage.Check(t, "../docs/reference/faults.md", "faults", page.String())
}
