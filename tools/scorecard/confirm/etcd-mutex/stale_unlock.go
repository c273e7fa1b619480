//go:build ignore

// An Unlock times out, and its request arrives after the same session has acquired the lock again.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc"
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
	return must(concurrency.NewSession(client, concurrency.WithTTL(5)))
}

func main() {
	ctx := context.Background()
	var deliver func() error // the first delete, which is delayed
	a := newSession(grpc.WithChainUnaryInterceptor(func(call context.Context, method string, request,
		reply any, conn *grpc.ClientConn, send grpc.UnaryInvoker, options ...grpc.CallOption) error {
		if method != "/etcdserverpb.KV/DeleteRange" || deliver != nil {
			return send(call, method, request, reply, conn, options...)
		}
		deliver = func() error { return send(ctx, method, request, reply, conn) }
		<-call.Done()
		return call.Err()
	}))
	first := concurrency.NewMutex(a, "stale-unlock")
	check(first.Lock(ctx))
	short, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	fmt.Println("A's Unlock:", first.Unlock(short))
	check(first.Unlock(ctx))
	check(concurrency.NewMutex(a, "stale-unlock").Lock(ctx))

	b := concurrency.NewMutex(newSession(), "stale-unlock")
	if err := b.TryLock(ctx); !errors.Is(err, concurrency.ErrLocked) {
		log.Fatal("before the delayed delete, B's TryLock returned ", err)
	}
	check(deliver())
	if err := b.TryLock(ctx); err != nil || must(a.Client().TimeToLive(ctx, a.Lease())).TTL <= 0 {
		fmt.Println("not reproduced: B's TryLock returned", err)
		return
	}
	fmt.Println("reproduced: B acquired the lock while A held it and A's session was alive")
}
