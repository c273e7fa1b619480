//go:build ignore

// Command consul adapts the Lock of Consul's Go client: a key that belongs to a session.
package main

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/consul/api"

	"adapter/lockproof"
)

// tryWait is how long a try waits. Zero would select the default of 15 seconds.
const tryWait = 50 * time.Millisecond

// held is an acquired lock.
type held struct {
	lock      *api.Lock
	releasing atomic.Bool
}

func main() { lockproof.RunMany(newAdapter) }

func newAdapter() lockproof.Adapter[*held] {
	var client *api.Client
	return lockproof.Adapter[*held]{
		Name: "Consul api.Lock", Lease: "renewed", LossCallback: true,
		Connect: func(env lockproof.Env) (err error) {
			client, err = api.NewClient(&api.Config{Address: env.Address})
			return err
		},
		TryAcquire: func(ctx context.Context, call *lockproof.Call) (*held, error) {
			return acquire(ctx, client, call, &api.LockOptions{LockWaitTime: tryWait, LockTryOnce: true})
		},
		Acquire: func(ctx context.Context, call *lockproof.Call) (*held, error) {
			return acquire(ctx, client, call, &api.LockOptions{LockWaitTime: call.TTL})
		},
		Release: func(_ context.Context, h *held) error {
			h.releasing.Store(true)
			err := h.lock.Unlock()
			if errors.Is(err, api.ErrLockNotHeld) {
				return lockproof.ErrLost
			}
			return err
		},
	}
}

func acquire(ctx context.Context, client *api.Client, call *lockproof.Call, options *api.LockOptions) (*held, error) {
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
	h := &held{lock: lock}
	go func() {
		<-lost // the library closes it after a release too
		if !h.releasing.Load() {
			call.Lost()
		}
	}()
	return h, nil
}
