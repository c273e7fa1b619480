package lock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func Example() {
	ctx := context.Background()
	client, err := lock.New(memory.New(), lock.Config{Owner: "worker-1", TTL: 10 * time.Second})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Close(ctx)

	lease, err := client.Acquire(ctx, "nightly-report", lock.WithWaitLimit(time.Minute))
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println("holding it with fencing token", lease.Token())
	fmt.Println(lease.Release(ctx))
	// Output:
	// holding it with fencing token 1
	// <nil>
}

func ExampleNew() {
	_, err := lock.New(memory.New(), lock.Config{TTL: 8 * time.Second, RenewEvery: 5 * time.Second})
	fmt.Println(err)
	// Output: lock: RenewEvery 5s must be at most a third of TTL 8s
}

func ExampleClient_Do() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{})
	defer client.Close(ctx)

	err := client.Do(ctx, "nightly-report", func(ctx context.Context, lease *lock.Lease) error {
		// ctx ends if the lease is lost. Pass the token to the protected resource.
		fmt.Println("writing with token", lease.Token())
		return ctx.Err()
	})
	fmt.Println(err)
	// Output:
	// writing with token 1
	// <nil>
}

// A job that is already running elsewhere is skipped.
func ExampleClient_TryDo() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{})
	defer client.Close(ctx)
	report := func(context.Context, *lock.Lease) error {
		fmt.Println("writing the report")
		return nil
	}

	fmt.Println(client.TryDo(ctx, "nightly-report", report))
	_, _ = client.Acquire(ctx, "nightly-report")
	if err := client.TryDo(ctx, "nightly-report", report); errors.Is(err, lock.ErrHeld) {
		fmt.Println("skipped")
	}
	// Output:
	// writing the report
	// <nil>
	// skipped
}

// A cron job exits before it could see a dead holder's lease expire. With MaxClockSkew it
// takes over by the wall clock.
func ExampleConfig_maxClockSkew() {
	ctx := context.Background()
	store := memory.New()
	config := lock.Config{TTL: time.Minute, MaxClockSkew: 5 * time.Second}

	yesterday := config
	yesterday.WallClock = func() time.Time { return time.Now().Add(-24 * time.Hour) }
	crashed, _ := lock.New(store, yesterday)
	defer crashed.Close(ctx)
	_, _ = crashed.Acquire(ctx, "nightly-report", lock.WithManualRenewal()) // no heartbeat, as after a crash

	client, _ := lock.New(store, config)
	defer client.Close(ctx)
	lease, err := client.TryAcquire(ctx, "nightly-report")
	fmt.Println(lease.Token(), err)
	// Output: 2 <nil>
}

func ExampleClient_TryAcquire() {
	ctx := context.Background()
	store := memory.New()
	alice, _ := lock.New(store, lock.Config{Owner: "alice"})
	bob, _ := lock.New(store, lock.Config{Owner: "bob"})
	defer alice.Close(ctx)
	defer bob.Close(ctx)

	_, err := alice.TryAcquire(ctx, "nightly-report")
	fmt.Println(err)
	_, err = bob.TryAcquire(ctx, "nightly-report")
	if held := (*lock.HeldError)(nil); errors.As(err, &held) {
		fmt.Printf("%s has it, with token %d\n", held.Owner, held.Token)
	}
	// Output:
	// <nil>
	// alice has it, with token 1
}

func ExampleClient_Inspect() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{Owner: "alice"})
	defer client.Close(ctx)

	lease, _ := client.Acquire(ctx, "nightly-report")
	info, _ := client.Inspect(ctx, "nightly-report")
	fmt.Println(info.Held(), info.Holders[0].Owner, info.Holders[0].TTL)

	_ = lease.Release(ctx)
	info, _ = client.Inspect(ctx, "nightly-report")
	fmt.Println(info.Held(), "last token", info.Token)
	// Output:
	// true alice 30s
	// false last token 1
}

func ExampleClient_List() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{})
	defer client.Close(ctx)

	for _, name := range []string{"report/weekly", "report/daily", "backup"} {
		_, _ = client.Acquire(ctx, name)
	}
	names, _ := client.List(ctx, "report/")
	fmt.Println(names)
	// Output: [report/daily report/weekly]
}

// Readers hold the lock together; a writer holds it alone.
func ExampleWithMode() {
	ctx := context.Background()
	store := memory.New()
	alice, _ := lock.New(store, lock.Config{Owner: "alice"})
	bob, _ := lock.New(store, lock.Config{Owner: "bob"})
	defer alice.Close(ctx)
	defer bob.Close(ctx)

	first, _ := alice.Acquire(ctx, "index", lock.WithMode(lock.Shared))
	second, _ := bob.Acquire(ctx, "index", lock.WithMode(lock.Shared))
	fmt.Println(first.Mode(), first.Token(), second.Token())

	_, err := bob.TryAcquire(ctx, "index") // exclusive
	fmt.Println(errors.Is(err, lock.ErrHeld))
	// Output:
	// shared 1 1
	// true
}

// With Fair, waiters are served in the order of their tickets: a reader does not overtake a writer.
func ExampleConfig_fair() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{Fair: true})
	defer client.Close(ctx)
	first, _ := client.Acquire(ctx, "index")

	var all sync.WaitGroup
	for i, mode := range []lock.Mode{lock.Exclusive, lock.Shared, lock.Exclusive} {
		all.Go(func() {
			_ = client.Do(ctx, "index", func(context.Context, *lock.Lease) error {
				fmt.Println("waiter", i, mode)
				return nil
			}, lock.WithMode(mode))
		})
		for info := (lock.Info{}); len(info.Queue) <= i; { // until this one has its ticket
			info, _ = client.Inspect(ctx, "index")
		}
	}
	_ = first.Release(ctx)
	all.Wait()
	// Output:
	// waiter 0 exclusive
	// waiter 1 shared
	// waiter 2 exclusive
}

func ExampleWithWaitLimit() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{Owner: "alice"})
	defer client.Close(ctx)
	_, _ = client.Acquire(ctx, "nightly-report")

	_, err := client.Acquire(ctx, "nightly-report", lock.WithWaitLimit(20*time.Millisecond))
	fmt.Println(errors.Is(err, lock.ErrWaitLimit)) // errors.As with a *HeldError gives the holder
	// Output: true
}

func ExampleWithManualRenewal() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{TTL: time.Minute})
	defer client.Close(ctx)

	lease, _ := client.Acquire(ctx, "nightly-report", lock.WithManualRenewal())
	before := lease.ValidUntil()
	fmt.Println(lease.Renew(ctx), lease.ValidUntil() > before)
	// Output: <nil> true
}

// The callback ends the work in time if renewals fail. A program would choose a few
// seconds; this lease is never renewed, so the first warning comes after 0.1 s.
func ExampleWithWarning() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{TTL: 10 * time.Second})
	defer client.Close(ctx)

	warned := make(chan struct{})
	lease, _ := client.Acquire(ctx, "nightly-report", lock.WithManualRenewal(),
		lock.WithWarning(9800*time.Millisecond, func(*lock.Lease) { close(warned) }))
	<-warned
	fmt.Println("still valid:", lease.Valid())
	// Output: still valid: true
}

func ExampleWithDeleteOnRelease() {
	ctx := context.Background()
	store := memory.New()
	client, _ := lock.New(store, lock.Config{})
	defer client.Close(ctx)

	lease, _ := client.Acquire(ctx, "upload-4711", lock.WithDeleteOnRelease())
	_ = lease.Release(ctx)
	_, err := store.Get(ctx, "upload-4711")
	fmt.Println("gone:", errors.Is(err, lock.ErrNotFound))
	// Output: gone: true
}

// Data outlives the lease. The next holder and Inspect can read it.
func ExampleLease_SetData() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{})
	defer client.Close(ctx)

	lease, _ := client.Acquire(ctx, "import")
	lease.SetData([]byte("row 1200"))
	lease.SetAttributes(map[string]string{"version": "7"})
	_ = lease.Release(ctx) // stores both; Renew does so at once

	info, _ := client.Inspect(ctx, "import")
	fmt.Println(info.Held(), string(info.Data), info.Attributes)

	lease, _ = client.Acquire(ctx, "import")
	if len(lease.Data()) == 0 { // initialize only once
		lease.SetData([]byte("row 0"))
	}
	fmt.Println("resuming from", string(lease.Data()))
	// Output:
	// false row 1200 map[version:7]
	// resuming from row 1200
}

// The context of a lease ends with it, and says why.
func ExampleLease_Context() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{})
	defer client.Close(ctx)

	lease, _ := client.Acquire(ctx, "nightly-report")
	info, _ := client.Inspect(ctx, "nightly-report")
	_ = client.ForceRelease(ctx, info)
	fmt.Println(lease.Valid()) // the holder learns of it at its next renewal
	_ = lease.Renew(ctx)

	<-lease.Context().Done()
	fmt.Println(lease.Valid(), context.Cause(lease.Context()))
	// Output:
	// true
	// false lease of lock "nightly-report" with token 1 lost: freed by somebody else
}

func ExampleLease_Ensure() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{TTL: time.Minute})
	defer client.Close(ctx)

	lease, _ := client.Acquire(ctx, "nightly-report")
	if err := lease.Ensure(ctx, 30*time.Second); err == nil {
		fmt.Println("enough time for the next step:", lease.Remaining() > 30*time.Second)
	}
	// Output: enough time for the next step: true
}

func ExampleLease_Release() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{})
	defer client.Close(ctx)

	lease, _ := client.Acquire(ctx, "nightly-report")
	switch err := lease.Release(ctx); {
	case err == nil:
		fmt.Println("released")
	case errors.Is(err, lock.ErrLost):
		fmt.Println("the lock was lost before")
	default:
		fmt.Println("it will expire:", err)
	}
	// Output: released
}

// An operator frees the lock of a host that is permanently gone.
func ExampleClient_ForceRelease() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{Owner: "host-3"})
	defer client.Close(ctx)
	_, _ = client.Acquire(ctx, "nightly-report")

	info, _ := client.Inspect(ctx, "nightly-report")
	fmt.Println("held by", info.Holders[0].Owner)
	fmt.Println(client.ForceRelease(ctx, info))
	// Output:
	// held by host-3
	// <nil>
}

// A semaphore: two may download at a time.
func ExampleClient_AcquireAny() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{})
	defer client.Close(ctx)

	permits := []string{"download-1", "download-2"}
	first, _ := client.AcquireAny(ctx, permits)
	second, _ := client.AcquireAny(ctx, permits)
	fmt.Println(first.Name() != second.Name())

	_, err := client.AcquireAny(ctx, permits, lock.WithWaitLimit(20*time.Millisecond))
	fmt.Println(errors.Is(err, lock.ErrWaitLimit))
	// Output:
	// true
	// true
}

func ExampleClient_Close() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{})
	lease, _ := client.Acquire(ctx, "nightly-report")

	fmt.Println(client.Close(ctx), lease.Valid()) // all locks are free
	_, err := client.Acquire(ctx, "nightly-report")
	fmt.Println(err)
	// Output:
	// <nil> false
	// acquire lock "nightly-report": lock client closed
}

func ExampleConfig_WithDefaults() {
	cfg := lock.Config{TTL: 30 * time.Second}.WithDefaults()
	fmt.Println("renewed every", cfg.RenewEvery)
	fmt.Println("a request may take", cfg.RequestTimeout)
	fmt.Println("polled every", cfg.PollEvery, "if the store cannot watch")
	// Output:
	// renewed every 10s
	// a request may take 15s
	// polled every 3s if the store cannot watch
}

func ExampleHooks() {
	ctx, giveUp := context.WithCancel(context.Background())
	client, _ := lock.New(memory.New(), lock.Config{
		Owner:  "alice",
		Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})),
		Hooks: lock.Hooks{
			Granted: func(l *lock.Lease) { fmt.Println("granted", l.Name()) },
			Waiting: func(held *lock.HeldError) { fmt.Println("waiting for", held.Owner); giveUp() },
			Lost:    func(l *lock.Lease, err *lock.LostError) { fmt.Println("lost", l.Name(), err.Reason) },
		},
	})
	defer client.Close(context.Background())

	_, _ = client.Acquire(ctx, "nightly-report")
	_, err := client.Acquire(ctx, "nightly-report")
	fmt.Println(errors.Is(err, context.Canceled))
	// Output:
	// granted nightly-report
	// waiting for alice
	// true
}

// Several instances run the same loop, and one does the work: the holder keeps the
// lock, and another instance takes over when it stops or dies.
func ExampleClient_TryAcquire_loop() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{})
	defer client.Close(ctx) // the next leader need not wait for the lease to end

	var lease *lock.Lease
	for round := range 2 { // for range ticker.C
		if lease == nil || !lease.Valid() {
			var err error
			if lease, err = client.TryAcquire(ctx, "leader"); err != nil {
				continue // another instance leads, or the store cannot be reached
			}
		}
		fmt.Println("round", round, "with token", lease.Token())
	}
	// Output:
	// round 0 with token 1
	// round 1 with token 1
}

// The record can be read and written in any language; docs/lock/protocol.md has the rules.
func Example_record() {
	ctx := context.Background()
	store := memory.New()
	_, err := store.CompareAndSwap(ctx, "nightly-report", "", []byte(`{"v":3,"beat":12,"token":7,
"holder":{"id":"9f3c62d1a0b4e87751d0c9e2b7a63f18","owner":"worker-7","ttl_ms":10000},
"data":"cm93IDEyMDA=","attributes":{"version":"7"}}`))
	if err != nil {
		fmt.Println(err)
	}
	client, _ := lock.New(store, lock.Config{})
	defer client.Close(ctx)
	_, err = client.Acquire(ctx, "nightly-report", lock.WithWaitLimit(time.Millisecond))
	fmt.Println(errors.Is(err, lock.ErrHeld))
	info, _ := client.Inspect(ctx, "nightly-report")
	fmt.Println(info.Token, info.Mode, info.Holders[0].Owner, info.Holders[0].TTL, string(info.Data))
	// Output:
	// true
	// 7 exclusive worker-7 10s row 1200
}

func ExampleConfig_firstToken() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{FirstToken: 1000}) // the old store's last token was 999
	defer client.Close(ctx)

	lease, _ := client.Acquire(ctx, "report")
	fmt.Println(lease.Token())
	// Output: 1000
}

func ExampleWithHealthCheck() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{TTL: 300 * time.Millisecond})
	defer client.Close(ctx)

	errStuck := errors.New("no row was written for a minute")
	err := client.Do(ctx, "import", func(ctx context.Context, _ *lock.Lease) error {
		<-ctx.Done() // the work hangs
		return nil
	}, lock.WithHealthCheck(func(context.Context) error { return errStuck }))
	fmt.Println(errors.Is(err, lock.ErrLost))
	// Output: true
}

func ExampleClient_Prune() {
	ctx := context.Background()
	store := memory.New()
	before, _ := lock.New(store, lock.Config{})
	defer before.Close(ctx)
	_ = before.Do(ctx, "order-17", func(context.Context, *lock.Lease) error { return nil })

	// Every client has since been given a FirstToken above all earlier tokens.
	client, _ := lock.New(store, lock.Config{FirstToken: 1000})
	defer client.Close(ctx)
	fmt.Println(client.Prune(ctx, "order-17"))
	lease, _ := client.Acquire(ctx, "order-17")
	fmt.Println(lease.Token())
	// Output:
	// true <nil>
	// 1000
}
