package sim_test

import (
	"context"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
)

// Two clients want one lock. The first gets it, and crashes without releasing it. The second takes over
// when the lease has run out. The simulated minute takes about a millisecond.
func Example() {
	plan, err := fault.Parse("2s +1m crash c0")
	if err != nil {
		fmt.Println(err)
		return
	}
	w, err := sim.New(sim.Config{Chooser: sim.NewRandom(1), Clients: 2, Plan: plan})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer w.Close()
	for i := range 2 {
		node := w.Node(i)
		node.Go(func() {
			ctx := context.Background()
			_ = node.Runtime().Sleep(ctx, time.Duration(i)*time.Second)
			client, err := lock.New(node.Store(), lock.Config{Runtime: node.Runtime(), Owner: node.String(), TTL: 10 * time.Second})
			if err != nil {
				fmt.Println(err)
				return
			}
			if _, err := client.Acquire(ctx, "orders"); err != nil {
				fmt.Println(err)
				return
			}
			fmt.Println(node, "has the lock after", w.Now().Round(time.Second))
		})
	}
	if err := w.Run(time.Minute); err != nil {
		fmt.Println(err)
	}
	// Output:
	// n0 has the lock after 0s
	// n1 has the lock after 11s
}
