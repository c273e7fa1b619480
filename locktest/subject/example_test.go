package subject_test

import (
	"context"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// A Spec says what a lock promises, which may depend on its settings.
func ExampleSpec() {
	spec := subject.Spec{
		Name:     "mylock",
		Contract: subject.Contract{Lease: subject.Renewed},
		Promises: func(s subject.Settings) subject.Promises {
			return subject.Promises{ShortestLease: s.TTL - s.RequestTimeout, Tokens: true}
		},
		// New opens the lock; the example of package locktest shows one.
	}
	fmt.Println(spec.Contract)
	fmt.Println(spec.Promises(subject.Settings{TTL: 10 * time.Second, RequestTimeout: 2 * time.Second}))
	// Output:
	// a renewed lease
	// mutual exclusion, leases of at least 8s, fencing tokens
}

// A request whose reply is lost blocks until its context ends, so every request needs a timeout.
func ExampleWithTimeout() {
	var rt lock.Runtime = lock.SystemRuntime{} // in a lock, Env.Runtime
	lostRequest := func(ctx context.Context) error { return rt.Sleep(ctx, time.Hour) }

	ctx, stop := subject.WithTimeout(context.Background(), rt, time.Millisecond)
	defer stop()
	fmt.Println(lostRequest(ctx))
	// Output: context canceled
}

// A Ticker paces the renewals of a lease until the lease ends.
func ExampleTicker() {
	var rt lock.Runtime = lock.SystemRuntime{} // in a lock, Env.Runtime
	held, release := context.WithCancel(context.Background())
	defer release()

	ticker := subject.NewTicker(rt, time.Millisecond)
	for n := 1; n <= 2 && ticker.Wait(held) == nil; n++ {
		fmt.Println("renewal", n)
	}
	// Output:
	// renewal 1
	// renewal 2
}
