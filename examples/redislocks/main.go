// Command redislocks wraps two unmodified Redis lock libraries. Each client is a process, on a real server:
//
//	cd examples/redislocks
//	GOWORK=off go build -o redislocks .
//	locksim run --backend redis --subject 'exec:./redislocks redsync'
//	locksim run --backend redis --subject 'exec:./redislocks redislock'
//
// Neither library renews automatically, so a holder stops when its one lease expires.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/adapters/go/lockproof"
)

func main() {
	switch os.Args[len(os.Args)-1] {
	case "redsync":
		withRedsync()
	case "redislock":
		withRedislock()
	}
	log.Fatal("usage: redislocks redsync|redislock")
}

var client *redis.Client

func connect(env lockproof.Env) error {
	client = redis.NewClient(&redis.Options{Addr: env.Address, Username: env.User, Password: env.Password, ContextTimeoutEnabled: true})
	return nil
}

func withRedsync() {
	lockproof.Run(lockproof.Adapter[*redsync.Mutex]{
		Name: "redsync", Connect: connect,
		TryAcquire: func(ctx context.Context, call *lockproof.Call) (*redsync.Mutex, error) {
			m := redsync.New(goredis.NewPool(client)).NewMutex(call.Key, redsync.WithExpiry(call.TTL))
			err := m.TryLockContext(ctx)
			if errors.As(err, new(*redsync.ErrTaken)) {
				return nil, lockproof.ErrHeld
			}
			return m, err
		},
		Remaining: func(m *redsync.Mutex) time.Duration { return time.Until(m.Until()) },
		Release: func(ctx context.Context, m *redsync.Mutex) error {
			_, err := m.UnlockContext(ctx)
			return err
		},
	})
}

func withRedislock() {
	lockproof.Run(lockproof.Adapter[*redislock.Lock]{
		Name: "redislock", Connect: connect,
		TryAcquire: func(ctx context.Context, call *lockproof.Call) (*redislock.Lock, error) {
			call.ValidFor(call.TTL) // the library does not track the expiry
			l, err := redislock.Obtain(ctx, client, call.Key, call.TTL, nil)
			if errors.Is(err, redislock.ErrNotObtained) {
				return nil, lockproof.ErrHeld
			}
			return l, err
		},
		Release: func(ctx context.Context, l *redislock.Lock) error { return l.Release(ctx) },
	})
}
