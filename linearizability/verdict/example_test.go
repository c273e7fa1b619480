package verdict_test

import (
	"context"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Find out why a history fails, and which events show it. Here a second client is granted the lock
// while the first still holds it.
func ExampleDecisive() {
	const s = int64(time.Second)
	h := history.Events{
		{At: 0 * s, Client: 0, Process: 0, Op: history.OpAcquire, Phase: history.Invoke, Lock: "a"},
		{At: 1 * s, Client: 0, Process: 0, Op: history.OpAcquire, Phase: history.OK, Lock: "a", Grant: 1},
		{At: 2 * s, Client: 1, Process: 1, Op: history.OpAcquire, Phase: history.Invoke, Lock: "a"},
		{At: 3 * s, Client: 1, Process: 1, Op: history.OpAcquire, Phase: history.OK, Lock: "a", Grant: 2},
	}
	v := linearizability.Check(context.Background(), history.Params{End: 5 * time.Second}, h)
	if p, ok := verdict.Decisive(v.Properties, v.Verdict); ok {
		fmt.Println(v.Verdict, "of", p.Name)
		for _, i := range p.Events {
			fmt.Println(h[i])
		}
	}
	// Output:
	// violation of mutual-exclusion
	// 1s c0 acquire ok a (grant 1)
	// 3s c1 acquire ok a (grant 2)
}
