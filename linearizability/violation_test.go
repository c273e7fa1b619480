package linearizability

import (
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
)

// c2 waits all the time, so an order may put its grant anywhere. But the lease that c1 stole is c0's.
func TestViolationNamesHolderNotWaiter(t *testing.T) {
	var h history.Events
	add := func(second int64, client int, op history.Op, phase history.Phase, grant int64) {
		h = append(h, history.Event{At: second * 1e9, Client: client, Process: client, Lock: "k", Op: op, Phase: phase, Grant: grant})
	}
	add(1, 2, history.OpAcquire, history.Invoke, 0)
	add(2, 0, history.OpAcquire, history.Invoke, 0)
	add(3, 0, history.OpAcquire, history.OK, 1)
	add(4, 1, history.OpAcquire, history.Invoke, 0)
	add(5, 1, history.OpAcquire, history.OK, 2)
	add(40, 2, history.OpAcquire, history.OK, 3)
	p := history.Params{TTL: 10 * time.Second, End: time.Minute, Clients: 3, Promises: history.Promises{ShortestLease: 10 * time.Second}}
	v := Check(t.Context(), p, h)
	if got, _ := v.Property(LockLinearizability); !strings.Contains(got.Detail, "but c0 still held it") {
		t.Errorf("%s%s", got.Detail, v.Malformed)
	}
}
