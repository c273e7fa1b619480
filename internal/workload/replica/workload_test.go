package replica

import (
	"testing"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/subjects"
)

func TestProbesOnOneServerCollide(t *testing.T) {
	backends := []backend.Kind{
		{Name: "child", Restarts: func() bool { return true }},
		{Name: "cluster", Restarts: func() bool { return false }},
		{Name: "none"},
	}
	for name, want := range map[string]bool{"child": false, "none": false, "cluster": true, "tcp://db:1": true} {
		fixed := Collide(&subjects.Application{Command: []string{"app"}}, name, backends)
		named := Collide(&subjects.Application{Command: []string{"app", "--lock={lock}"}}, name, backends)
		if fixed != want || named {
			t.Errorf("%s: %t with a fixed name, and %t with {lock}", name, fixed, named)
		}
	}
}
