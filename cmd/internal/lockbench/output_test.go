package lockbench

import (
	"io"
	"testing"

	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

func TestOverloadedMeasurementIsUnknown(t *testing.T) {
	for _, kind := range []result.Kind{result.Acquire, result.Failover, result.Peers, result.Tune} {
		for overloaded, want := range map[bool]error{false: nil, true: errUnknown} {
			r := &result.Result{Kind: kind, Cells: []result.Cell{{Name: "first"}, {Name: "second", Overloaded: overloaded}}}
			if err := (&output{stdout: io.Discard}).finish(r); err != want {
				t.Errorf("%s, overloaded %v: %v", kind, overloaded, err)
			}
		}
	}
}
