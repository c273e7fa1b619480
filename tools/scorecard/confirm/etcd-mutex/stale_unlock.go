//go:build ignore

// An Unlock times out, and its request arrives after the same session has acquired the lock again.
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

// stolen reports whether B acquires the lock that A holds. A's first delete arrives before its next Lock, or late.
func stolen(late bool) bool {
	ctx, name := context.Background(), rand.Text()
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
	first := concurrency.NewMutex(a, name)
	check(first.Lock(ctx))
	short, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	fmt.Println("A's Unlock:", first.Unlock(short))
	check(first.Unlock(ctx))
	if !late {
		check(deliver())
	}
	check(concurrency.NewMutex(a, name).Lock(ctx))
	if late {
		check(deliver())
	}
	return concurrency.NewMutex(newSession(), name).TryLock(ctx) == nil && must(a.Client().TimeToLive(ctx, a.Lease())).TTL > 0
}

func main() {
	if control, late := stolen(false), stolen(true); control || !late {
		fmt.Printf("not reproduced: B acquired A's lock: %v after a timely delete, %v after a late one\n", control, late)
		return
	}
	fmt.Println("control: when the delete arrived before A's next Lock, B was refused")
	fmt.Println("reproduced: B acquired the lock while A held it and A's session was alive")
}
