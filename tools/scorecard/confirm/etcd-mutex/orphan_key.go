//go:build ignore

// Lock is canceled, or loses its connection, after etcd has applied its transaction. It fails, but its
// key stays and holds the lock for as long as the session lives.
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func newSession(options ...grpc.DialOption) *concurrency.Session {
	endpoints := []string{cmp.Or(os.Getenv("SERVER"), "localhost:2379")}
	client := must(clientv3.New(clientv3.Config{Endpoints: endpoints, DialOptions: options}))
	return must(concurrency.NewSession(client, concurrency.WithTTL(3)))
}

// blocks replaces the reply to A's transaction with the result of fault, and reports whether B then
// waits in vain until A closes its session.
func blocks(fault func(context.Context) error) bool {
	ctx, name := context.Background(), rand.Text()
	a := newSession(grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, request,
		reply any, conn *grpc.ClientConn, send grpc.UnaryInvoker, options ...grpc.CallOption) error {
		if err := send(ctx, method, request, reply, conn, options...); err != nil || method != "/etcdserverpb.KV/Txn" {
			return err
		}
		return fault(ctx)
	}))
	short, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	mutex := concurrency.NewMutex(a, name)
	fmt.Println("A's Lock:", mutex.Lock(short))
	fmt.Println("A's Unlock:", mutex.Unlock(ctx))

	b := concurrency.NewMutex(newSession(), name)
	long, cancel := context.WithTimeout(ctx, 12*time.Second)
	defer cancel()
	if b.Lock(long) == nil {
		return false
	}
	check(a.Close())
	check(b.TryLock(ctx))
	return true
}

func main() {
	control := blocks(func(context.Context) error { return nil })
	canceled := blocks(func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
	reset := blocks(func(context.Context) error { return status.Error(codes.Unavailable, "connection reset by peer") })
	if control || !canceled || !reset {
		fmt.Printf("not reproduced: B was blocked: %v without a fault, %v after a timeout, %v after a reset\n", control, canceled, reset)
		return
	}
	fmt.Println("control: when the reply arrived, B acquired the lock after A's Unlock")
	fmt.Println("reproduced: after A's Lock had failed, B waited in vain for 4 TTLs, until A closed its session")
}
