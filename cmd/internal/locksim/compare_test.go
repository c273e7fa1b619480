package locksim

import (
	"errors"
	"testing"

	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// A row must not be ok if its benchmark has seen two holders, or has no result.
func TestBenchmarksRaiseDoubts(t *testing.T) {
	cells := []result.Cell{{}}
	for name, c := range map[string]struct {
		r      *result.Result
		err    error
		doubts int
	}{
		"complete":    {&result.Result{Cells: cells}, nil, 0},
		"two holders": {&result.Result{Cells: cells, Failed: true}, nil, 1},
		"incomplete":  {&result.Result{Cells: cells, Incomplete: true}, nil, 1},
		"stopped":     {&result.Result{Incomplete: true}, errors.New("not granted"), 1},
		"not started": {nil, errors.New("invalid"), 1},
	} {
		var row report.Row
		timesOf(&row, "acquire", c.r, c.err)
		if len(row.Doubts) != c.doubts {
			t.Errorf("%s: the doubts are %q", name, row.Doubts)
		}
	}
}
