package fault_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/docpage"
	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/sim"
)

func TestReferencePage(t *testing.T) {
	var page strings.Builder
	var group fault.Group
	for _, kind := range fault.Effects() {
		info := fault.Describe(kind)
		if info.Group != group {
			group = info.Group
			fmt.Fprintf(&page, "\n## Group `%s`\n\n| fault | effect | simulator | real servers |\n| --- | --- | --- | --- |\n", group)
		}
		f, marks, servers := fault.Forms(kind)[0], "", "no"
		if !info.Covered() {
			marks = "*"
		} else if !info.InAll() {
			marks = "†"
		}
		if (live.Lacks{live.OwnProcess: true, live.Signals: true}).Check(f) == nil {
			servers = "yes"
		} else if (live.Lacks{}).Check(f) == nil {
			servers = "processes"
		}
		simulator := map[bool]string{true: "yes", false: "no"}[sim.Check(f) == nil]
		fmt.Fprintf(&page, "| `%s`%s | %s | %s | %s |\n", kind, marks, info.Summary, simulator, servers)
	}
	docpage.Check(t, "../docs/reference/faults.md", "faults", page.String())
}
