package locksim

import (
	"regexp"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/executor/scenario"
)

func TestBackendsAreListed(t *testing.T) {
	_, list, _ := locksim("list", "backends")
	for _, name := range lookup.BackendNames() {
		if !regexp.MustCompile(`(?m)^`+name+` +\S`).MatchString(list) || lookup.CheckBackend(name) != nil {
			t.Errorf("%s is not described, or not accepted", name)
		}
	}
	if lookup.CheckBackend("paper") == nil {
		t.Error("an unknown backend is accepted")
	}
}

func TestUnknownNameListsAlternatives(t *testing.T) {
	for _, c := range []struct {
		s    scenario.Scenario
		want []string
	}{
		{scenario.Scenario{Subject: "nobody", Backend: "sim"}, []string{"nobody", "locksim list"}},
		{scenario.Scenario{Subject: "reference", Backend: "paper"}, []string{"paper", "sim", "memory", "nats"}},
	} {
		_, err := scenarioSubject(t.Context(), c.s, lookup.Untrusted)
		for _, want := range c.want {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s on %s: %v does not name %s", c.s.Subject, c.s.Backend, err, want)
			}
		}
	}
}
