//go:build sdk

package etcd_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/lockproof/lockproof/backends/etcd"
	"github.com/lockproof/lockproof/lock"
)

// The program owns the client. The keepalive detects a dead connection.
func ExampleOpen() {
	client, err := clientv3.New(clientv3.Config{
		Endpoints: []string{os.Getenv("ETCD_ENDPOINT")}, DialTimeout: 2 * time.Second,
		DialKeepAliveTime: 10 * time.Second, DialKeepAliveTimeout: 2 * time.Second,
	})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	ctx := context.Background()
	store, err := etcd.Open(ctx, client, etcd.Config{})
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
