package linearizability_test

import (
	"context"
	"fmt"
	"os"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Check a recorded history offline.
func ExampleCheck() {
	f, err := os.Open("testdata/bad-mutual-exclusion-holder-outlives-lease.jsonl")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer f.Close()
	p, h, err := history.Read(f)
	if err != nil {
		fmt.Println(err)
		return
	}
	v := linearizability.Check(context.Background(), p, h)
	fmt.Println(v.Verdict)
	for _, property := range v.Properties {
		if property.Verdict == verdict.Violation {
			fmt.Printf("%s: %s\n", property.Name, property.Detail)
		}
	}
	// Output:
	// violation
	// mutual-exclusion: c0 held a 100ms-20s (grant 1); c1 acquired it at 10.5s (grant 2): overlap 1.5s; if the lock is meant to work this way, declare its lease "fixed"
}

func ExampleValidate() {
	h := history.Events{{At: 5, Op: history.OpAcquire, Phase: history.OK, Lock: "a", Grant: 1}}
	fmt.Println(linearizability.Validate(history.Params{}, h))
	// Output: event 0 (5ns c0 acquire ok): process 0 has no open acquire
}
