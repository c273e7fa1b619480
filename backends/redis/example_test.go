//go:build sdk

package redis_test

import (
	"context"
	"fmt"
	"log"
	"os"

	goredis "github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/redis"
	"github.com/lockproof/lockproof/lock"
)

// The program owns the client. The server runs with --appendonly yes --appendfsync always.
func ExampleOpen() {
	ctx := context.Background()
	client := goredis.NewClient(&goredis.Options{Addr: os.Getenv("REDIS_ADDR"), ContextTimeoutEnabled: true})
	defer client.Close()
	store, err := redis.Open(ctx, client, redis.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()
	if err := work(ctx, store); err != nil {
		log.Print(err)
	}
	// On a server it prints: the lock is ours, with token 1
}

func work(ctx context.Context, store lock.Store) error {
	locks, err := lock.New(store, lock.Config{Owner: "worker 7"})
	if err != nil {
		return err
	}
	return locks.Do(ctx, "nightly report", func(_ context.Context, lease *lock.Lease) error {
		fmt.Println("the lock is ours, with token", lease.Token())
		return nil
	})
}
