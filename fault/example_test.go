package fault_test

import (
	"fmt"
	"time"

	"github.com/lockproof/lockproof/fault"
)

func ExampleParse() {
	plan, err := fault.Parse(`
		# The holder sleeps past its lease while the other's clock is fast.
		0s    +1m  clock-rate c1 +5%
		12.5s +11s pause c0
		31s   clock-jump c0 -1h
	`)
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Print(plan)

	_, err = fault.Parse("12.5s +11s pause c0\n20s +4s latency c1")
	fmt.Println(err)
	// Output:
	// 0s +1m0s clock-rate c1 +50000ppm
	// 12.5s +11s pause c0
	// 31s clock-jump c0 -1h0m0s
	// line 2: fault "20s +4s latency c1": Amount: 0s is invalid; latency takes 1ns to 24h0m0s
}

// A fault can wait for a request. This one loses the reply to the second write that client 0 sends
// after five seconds, so the client cannot know whether that write was applied.
func ExampleFault() {
	f := fault.Fault{
		Effect: fault.LoseReply,
		Target: 0,
		Start:  5 * time.Second, Class: fault.Writes, Nth: 2,
	}
	fmt.Println(f)
	fmt.Println(f.Validate(), f.FiresAt())
	// Output:
	// 5s lose-reply c0 writes nth=2
	// <nil> applied
}
