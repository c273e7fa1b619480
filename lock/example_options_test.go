package lock_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// Who has built an index goes on to use it, together with others, and knows that nobody has changed it.
func ExampleLease_Downgrade() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.SystemRuntime{}, lock.Config{})
	defer client.Close(ctx)

	writer, _ := client.Acquire(ctx, "index")
	reader, err := writer.Downgrade(ctx)
	fmt.Println(reader.Mode(), reader.Token(), err)

	_, err = client.Acquire(reader.Context(), "index") // there is no way back
	fmt.Println(errors.Is(err, lock.ErrUpgrade))
	// Output:
	// shared 2 <nil>
	// true
}

func ExampleWithTTL() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.SystemRuntime{}, lock.Config{Owner: "worker-7"})
	defer client.Close(ctx)

	_, _ = client.Acquire(ctx, "backup", lock.WithTTL(5*time.Minute), lock.WithOwner("job-42"))
	info, _ := client.Inspect(ctx, "backup")
	fmt.Println(info.Holders[0].Owner, info.Holders[0].TTL)
	// Output: job-42 5m0s
}

// A machine whose cron is a little late still finds the lock held, and does not send the mail again.
func ExampleMinHold() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.SystemRuntime{}, lock.Config{})
	defer client.Close(ctx)

	if lease, err := client.TryAcquire(ctx, "daily-mail", lock.MinHold(50*time.Millisecond)); err == nil {
		fmt.Println("sent")
		fmt.Println(lease.Release(ctx)) // after the rest of that time
	}
	// Output:
	// sent
	// <nil>
}
