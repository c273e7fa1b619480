package leader

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

func TestProbesAreWholeProduct(t *testing.T) {
	both, names := history.Traffic{Lock: true, Work: true}, map[string]bool{}
	for _, p := range append(Probes(history.Work{Leader: both, Standby: both}, time.Second), StartProbes([]fault.Trigger{{Nth: 1}})...) {
		if err := errors.Join(replica.Validate(p, Starting, Leader, Standby, replica.Server), p.Fault.Validate()); err != nil || names[p.Name()] {
			t.Errorf("%s is invalid or repeated: %v", p.Name(), err)
		}
		names[p.Name()] = true
	}
	for _, effect := range fault.Effects() {
		points := "leader/0 standby/0"
		switch info := effect.Info(); {
		case live.Lacks{live.Tasks: true}.Check(fault.Fault{Effect: effect}) != nil:
			continue
		case effect == fault.HalfOpen:
			points = "standby/0"
			if names["leader/0/half-open"] {
				t.Error("the leader gets a half-open connection")
			}
		case info.OnStore():
			points = "server/0"
		case info.OnMessage():
			points = "leader/1 leader/2 leader/3 standby/1 standby/2 standby/3"
		case effect == fault.ClockOffset:
			effect = "clock-behind"
		}
		for point := range strings.FieldsSeq(points) {
			if name := point + "/" + string(effect); !names[name] {
				t.Errorf("there is no probe %s", name)
			}
		}
	}
}
