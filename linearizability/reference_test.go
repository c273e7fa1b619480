package linearizability

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/promises"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func TestReferencePage(t *testing.T) {
	var page strings.Builder
	var class verdict.Class
	var oneHolder []string
	unpromised := Check(t.Context(), history.Params{TTL: time.Second}, nil)
	semaphore := Check(t.Context(), history.Params{Promises: history.Promises{Holders: 2}}, nil)
	for i, p := range promises.Properties {
		if p.Class != class {
			class = p.Class
			fmt.Fprintf(&page, "\n## Class `%s`\n\n| property | meaning | enabled by |\n| --- | --- | --- |\n", class)
		}
		if always := unpromised.Properties[i].Promised(); always != (p.Promise == "") {
			t.Errorf("%s: applies without promises is %t, but its promise is %q", p.Name, always, p.Promise)
		} else if always {
			p.Promise = "always"
		}
		if strings.Contains(semaphore.Properties[i].Detail, "2 clients can hold") {
			oneHolder = append(oneHolder, "- `"+p.Name+"`\n")
		}
		fmt.Fprintf(&page, "| `%s` | %s | %s |\n", p.Name, p.Summary, p.Promise)
	}
	page.WriteString("\n## Semaphores\n\nThese assume a single holder, and are `n/a` for a semaphore:\n\n" + strings.Join(oneHolder, ""))
	checkPage(t, "../docs/reference/properties.md", "properties", page.String())
}
