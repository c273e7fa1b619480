//go:build ignore

// Command consul adapts the Lock of Consul's Go client: a key that belongs to a session.
package main

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/consul/api"

	"adapter/lockproof"
)

// tryWait is how long a try waits. Zero would select the default of 15 seconds.
const tryWait = 50 * time.Millisecond

func main() { lockproof.RunMany(newAdapter) }

func newAdapter() lockproof.Adapter[*api.Lock] {
	var client *api.Client
	return lockproof.Adapter[*api.Lock]{
		Name: "Consul api.Lock", Lease: "renewed", LossCallback: true,
		Connect: func(env lockproof.Env) (err error) {
			client, err = api.NewClient(&api.Config{Address: env.Address})
			return err
		},
		TryAcquire: func(ctx context.Context, call *lockproof.Call) (*api.Lock, error) {
			return acquire(ctx, client, call, &api.LockOptions{LockWaitTime: tryWait, LockTryOnce: true})
		},
		Acquire: func(ctx context.Context, call *lockproof.Call) (*api.Lock, error) {
			return acquire(ctx, client, call, &api.LockOptions{LockWaitTime: call.TTL})
		},
		Release: func(_ context.Context, lock *api.Lock) error {
			err := lock.Unlock()
			if errors.Is(err, api.ErrLockNotHeld) {
				return lockproof.ErrLost
			}
			return err
		},
	}
}

func acquire(ctx context.Context, client *api.Client, call *lockproof.Call, options *api.LockOptions) (*api.Lock, error) {
	options.Key, options.SessionTTL, options.LockDelay = call.Key, call.TTL.String(), call.TTL
	lock, err := client.LockOpts(options)
	if err != nil {
		return nil, err
	}
	lost, err := lock.Lock(ctx.Done())
	if err != nil {
		return nil, err
	}
	if lost == nil {
		return nil, lockproof.ErrHeld
	}
	go func() {
		<-lost
		call.Lost()
	}()
	return lock, nil
}
