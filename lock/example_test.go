package lock_test

import (
	"context"
	"encoding/json"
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
	lease, _ := crashed.Acquire(ctx, "nightly-report")
	_, _ = lease.Abandon(ctx) // like a crash, this leaves the lock held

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
	// true alice 10s
	// false last token 1
}

// A partitioned holder stops after ten seconds; others take over fifteen seconds later.
func ExampleConfig_lockDelay() {
	ctx := context.Background()
	config := lock.Config{TTL: 10 * time.Second, LockDelay: 15 * time.Second}
	client, _ := lock.New(memory.New(), config)
	defer client.Close(ctx)

	lease, _ := client.Acquire(ctx, "printer")
	info, _ := client.Inspect(ctx, "printer")
	fmt.Println(lease.Remaining() < 10*time.Second, info.Holders[0].TTL)
	// Output: true 25s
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

// Waiters are served in order: a reader does not overtake a writer that arrived first.
func ExampleClient_Acquire_inTurn() {
	ctx := context.Background()
	waits := make(chan struct{})
	client, _ := lock.New(memory.New(), lock.Config{
		TTL:   10 * time.Minute,
		Hooks: lock.Hooks{Waiting: func(*lock.HeldError) { waits <- struct{}{} }},
	})
	defer client.Close(ctx)
	first, _ := client.Acquire(ctx, "index", lock.WithMode(lock.Shared))

	var all sync.WaitGroup
	for _, mode := range []lock.Mode{lock.Exclusive, lock.Shared} {
		all.Go(func() {
			_ = client.Do(ctx, "index", func(context.Context, *lock.Lease) error {
				fmt.Println("granted:", mode)
				return nil
			}, lock.WithMode(mode))
		})
		<-waits // until this one waits
	}
	_ = first.Release(ctx)
	all.Wait()
	// Output:
	// granted: exclusive
	// granted: shared
}

// A worker that is about to stop chooses its successor.
func ExampleLease_NameSuccessor() {
	ctx := context.Background()
	store := memory.New()
	client, _ := lock.New(store, lock.Config{Owner: "worker-1"})
	defer client.Close(ctx)
	lease, _ := client.Acquire(ctx, "index")

	waits := make(chan struct{})
	var all sync.WaitGroup
	for _, owner := range []string{"worker-2", "worker-3"} {
		other, _ := lock.New(store, lock.Config{
			Owner: owner,
			Hooks: lock.Hooks{Waiting: func(*lock.HeldError) { waits <- struct{}{} }},
		})
		all.Go(func() {
			defer other.Close(ctx)
			_ = other.Do(ctx, "index", func(context.Context, *lock.Lease) error {
				fmt.Println(owner, "continues")
				return nil
			})
		})
		<-waits // until it is in the queue
	}
	fmt.Println(lease.NameSuccessor(ctx, "worker-3"))
	_ = lease.Release(ctx)
	all.Wait()
	// Output:
	// <nil>
	// worker-3 continues
	// worker-2 continues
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

// One process starts a job, and another continues it under the same lease.
func ExampleClient_Adopt() {
	ctx := context.Background()
	store := memory.New()
	alice, _ := lock.New(store, lock.Config{Owner: "alice"})
	bob, _ := lock.New(store, lock.Config{Owner: "bob"})
	defer alice.Close(ctx)
	defer bob.Close(ctx)

	lease, _ := alice.Acquire(ctx, "nightly-report")
	abandoned, _ := lease.Abandon(ctx)
	message, _ := json.Marshal(abandoned)

	var handle lock.Handle
	_ = json.Unmarshal(message, &handle)
	adopted, err := bob.Adopt(ctx, handle)
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(lease.Valid(), adopted.Valid(), adopted.Token())
	// Output: false true 1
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

func ExampleClient_AcquireAll() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{})
	defer client.Close(ctx)

	leases, err := client.AcquireAll(ctx, []string{"account-7", "account-3"})
	for _, lease := range leases {
		fmt.Println(lease.Name(), lease.Valid())
	}
	fmt.Println(err)
	// Output:
	// account-7 true
	// account-3 true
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

func ExampleClient_Locker() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{})
	defer client.Close(ctx)

	mu := client.Locker("nightly-report") // a sync.Locker
	mu.Lock()
	fmt.Println("held")
	mu.Unlock()
	// Output: held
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

// The record can be read and written in any language; docs/reference/lock-protocol.md has the rules.
func Example_record() {
	ctx := context.Background()
	store := memory.New()
	_, err := store.CompareAndSwap(ctx, "nightly-report", "", []byte(`{"v":2,"token":7,"mode":"exclusive",
"holders":[{"id":"9f3c62d1a0b4e877-12","owner":"worker-7","ttl_ms":10000,"beat":3}],
"served":41,"data":"cm93IDEyMDA=","attributes":{"version":"7"}}`))
	if err != nil {
		fmt.Println(err)
	}
	client, _ := lock.New(store, lock.Config{})
	defer client.Close(ctx)
	_, err = client.TryAcquire(ctx, "nightly-report")
	fmt.Println(errors.Is(err, lock.ErrHeld))
	info, _ := client.Inspect(ctx, "nightly-report")
	fmt.Println(info.Token, info.Mode, info.Holders[0].Owner, info.Holders[0].TTL, string(info.Data))
	// Output:
	// true
	// 7 exclusive worker-7 10s row 1200
}

// A writer builds an index and then reads it along with others, knowing that it has
// not changed.
func ExampleLease_Downgrade() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{})
	defer client.Close(ctx)

	writer, _ := client.Acquire(ctx, "index")
	reader, err := writer.Downgrade(ctx)
	fmt.Println(reader.Mode(), reader.Token(), err)

	_, err = client.Acquire(reader.Context(), "index") // a shared lease cannot be upgraded
	fmt.Println(errors.Is(err, lock.ErrUpgrade))
	// Output:
	// shared 2 <nil>
	// true
}

func ExampleWithTTL() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{Owner: "worker-7"})
	defer client.Close(ctx)

	_, _ = client.Acquire(ctx, "backup", lock.WithTTL(5*time.Minute), lock.WithOwner("job-42"))
	info, _ := client.Inspect(ctx, "backup")
	fmt.Println(info.Holders[0].Owner, info.Holders[0].TTL)
	// Output: job-42 5m0s
}

// A host whose cron is a little late still finds the lock held, and does not send the
// mail again.
func ExampleWithMinHold() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{})
	defer client.Close(ctx)

	if lease, err := client.TryAcquire(ctx, "daily-mail", lock.WithMinHold(50*time.Millisecond)); err == nil {
		fmt.Println("sent")
		fmt.Println(lease.Release(ctx)) // returns once 50 ms have passed
	}
	// Output:
	// sent
	// <nil>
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

func ExampleWithoutQueue() {
	ctx := context.Background()
	store := memory.New()
	active, _ := lock.New(store, lock.Config{Owner: "active"})
	defer active.Close(ctx)
	lease, _ := active.Acquire(ctx, "scheduler")

	standby, _ := lock.New(store, lock.Config{Hooks: lock.Hooks{Waiting: func(held *lock.HeldError) {
		fmt.Println("waiting for", held.Owner)
		_ = lease.Release(ctx)
	}}})
	defer standby.Close(ctx)
	next, err := standby.Acquire(ctx, "scheduler", lock.WithoutQueue())
	fmt.Println(next.Token(), err)
	// Output:
	// waiting for active
	// 2 <nil>
}
