package nats_test

import (
	"context"
	"fmt"
	"log"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/nats"
	"github.com/lockproof/lockproof/lock"
)

func Example() {
	ctx := context.Background()
	conn, err := nats.Connect(natsgo.DefaultURL)
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()
	js, err := jetstream.New(conn)
	if err != nil {
		log.Fatal(err)
	}
	if err := nats.CreateBucket(ctx, js, nats.BucketConfig{Bucket: "locks"}); err != nil {
		log.Fatal(err)
	}
	store, err := nats.Open(ctx, js, nats.Config{Bucket: "locks"})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()

	locks, err := lock.New(store, lock.Config{Owner: "worker-7"})
	if err != nil {
		log.Fatal(err)
	}
	defer locks.Close(ctx)
	err = locks.Do(ctx, "report", func(_ context.Context, lease *lock.Lease) error {
		fmt.Println("the lock is ours, with token", lease.Token())
		return nil
	})
	if err != nil {
		log.Print(err)
	}
	// On a server it prints: the lock is ours, with token 1
}
