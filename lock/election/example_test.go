package election_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/lock/election"
)

func Example() {
	ctx, cancel := context.WithCancel(context.Background()) // signal.NotifyContext in a program
	defer cancel()
	e, err := election.New(memory.New(), "scheduler", election.Config{
		Lock:            lock.Config{Owner: "host-1", TTL: 15 * time.Second},
		ReleaseOnCancel: true,
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer e.Close(context.Background())

	err = e.Run(ctx, election.LeaderCallbacks{
		OnStartedLeading: func(ctx context.Context) {
			fmt.Println("leading with token", election.FromContext(ctx).Token())
			cancel()
			<-ctx.Done() // stop all work before returning
		},
		OnStoppedLeading: func() { fmt.Println("stopped") },
	})
	fmt.Println(err)
	// Output:
	// leading with token 1
	// stopped
	// <nil>
}

func ExampleNew() {
	_, err := election.New(memory.New(), "scheduler", election.Config{
		Lock:  lock.Config{TTL: 15 * time.Second},
		Grace: 13 * time.Second,
	})
	fmt.Println(err)
	// Output: election "scheduler": Grace 13s and RenewEvery 2.5s must together be less than TTL 15s minus a clock drift of 150ms
}

func ExampleElection_Campaign() {
	ctx := context.Background()
	e, _ := election.New(memory.New(), "scheduler", election.Config{})
	defer e.Close(ctx)

	term, err := e.Campaign(ctx)
	if err != nil {
		fmt.Println(err)
		return
	}
	// Work until term.Context() ends, then stop and resign.
	fmt.Println("leading with token", term.Token())
	fmt.Println(term.Resign(ctx))
	// Output:
	// leading with token 1
	// <nil>
}

func ExampleElection_Observe() {
	ctx := context.Background()
	store := memory.New()
	e, _ := election.New(store, "scheduler", election.Config{Lock: lock.Config{Owner: "host-1"}})
	defer e.Close(ctx)
	term, _ := e.Campaign(ctx)

	observer, _ := election.New(store, "scheduler", election.Config{})
	for leader, err := range observer.Observe(ctx) {
		fmt.Println(leader.Identity, leader.Token, err)
		break // or go on, for the next leader
	}
	fmt.Println(term.Resign(ctx))
	// Output:
	// host-1 1 <nil>
	// <nil>
}

func ExampleElection_Run() {
	e, _ := election.New(memory.New(), "scheduler", election.Config{})
	defer e.Close(context.Background())

	err := e.Run(context.Background(), election.LeaderCallbacks{
		OnStartedLeading: func(ctx context.Context) {
			fmt.Println("migrating the database once")
			_ = election.FromContext(ctx).Resign(ctx) // returning alone would not end the leadership
		},
		OnStoppedLeading: func() {},
	})
	if errors.Is(err, lock.ErrLost) {
		fmt.Println("another process may have to go on")
	}
	fmt.Println(err)
	// Output:
	// migrating the database once
	// <nil>
}

func ExampleResourceLock() {
	ctx := context.Background()
	e, _ := election.New(memory.New(), "controller", election.Config{Lock: lock.Config{Owner: "pod-1", TTL: 15 * time.Second}})
	defer e.Close(ctx)

	// In a controller this type is resourcelock.LeaderElectionRecord, and the result is the Lock
	// of a leaderelection.LeaderElectionConfig, which makes the calls below.
	type record struct{ HolderIdentity string }
	resource := election.NewResourceLock[record](e)

	err := resource.Update(ctx, record{resource.Identity()})
	leader, _, _ := resource.Get(ctx)
	fmt.Println(leader.HolderIdentity, resource.Token(), err)
	// Output: pod-1 1 <nil>
}
