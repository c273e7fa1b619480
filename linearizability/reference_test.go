package linearizability

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Each property is explained on the page for its readers, and the pages for users name none of the oracle's.
func TestPropertiesAreDocumented(t *testing.T) {
	pages := map[verdict.Basis]string{verdict.Rule: "reference/evidence.md", verdict.Promise: "reference/promises.md", verdict.Oracle: "internals/oracle.md"}
	for basis, page := range pages {
		text, err := os.ReadFile("../docs/" + page)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range allProperties(t) {
			named := strings.Contains(string(text), "`"+p.Name+"`")
			if p.Basis == basis && !named || p.Basis == verdict.Oracle && basis != verdict.Oracle && named {
				t.Errorf("%s names the %s %s: %t", page, p.Basis, p.Name, named)
			}
		}
	}
}

func TestLockWithoutPromisesHasFiveRules(t *testing.T) {
	p, h := historytest.Parse("TTL=10; acquire c0 1-2; acquire c1 3-4 fail Try")
	var names []string
	for _, property := range Check(t.Context(), p, h).Properties {
		if property.Basis == verdict.Oracle || !property.Unpromised {
			names = append(names, property.Name)
		}
	}
	want := []string{verdict.MutualExclusion, verdict.LossNotification, verdict.LeaseRetention, verdict.Progress, verdict.Termination}
	if !slices.Equal(names, want) {
		t.Errorf("got %v, want %v", names, want)
	}
}
