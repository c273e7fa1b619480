package locksim

import (
	"strings"
	"testing"

	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/harness/scenario"
)

func TestBackendsAreDescribed(t *testing.T) {
	for _, name := range lookup.BackendNames() {
		if describeBackend(name) == "" || lookup.CheckBackend(name) != nil {
			t.Errorf("%s: %q, %v", name, describeBackend(name), lookup.CheckBackend(name))
		}
	}
	if describeBackend("paper") != "" || lookup.CheckBackend("paper") == nil {
		t.Error("an unknown backend is accepted")
	}
}

func TestUnknownNameListsAlternatives(t *testing.T) {
	for _, c := range []struct {
		s    scenario.Scenario
		want []string
	}{
		{scenario.Scenario{Subject: "nobody", Backend: "sim"}, []string{"nobody", "reference", "natslock"}},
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
