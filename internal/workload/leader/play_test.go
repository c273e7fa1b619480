package leader

import (
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
)

// The kind decides which rules the checker applies, and a scenario's default kind is random.
func TestParamsHaveTheKindOfTheWorkload(t *testing.T) {
	s := scenario.Scenario{Application: new(subjects.Application), Probe: new(script.Probe)}.WithDefaults()
	if got := Params(s).Kind; got != history.KindLeader {
		t.Errorf("got the kind %q", got)
	}
}
