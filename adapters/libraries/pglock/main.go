//go:build ignore

// Command pglock adapts cirello.io/pglock: a row in PostgreSQL that a heartbeat keeps changing.
package main

import (
	"context"
	"database/sql"
	"errors"
	"net/url"
	"sync/atomic"
	"time"

	"cirello.io/pglock"

	"adapter/lockproof"
)

// schema is that of Client.CreateTable, which fails if the table exists.
const schema = `
CREATE TABLE IF NOT EXISTS locks (name VARCHAR(255) PRIMARY KEY, record_version_number BIGINT, data BYTEA, owner VARCHAR(255));
CREATE SEQUENCE IF NOT EXISTS locks_rvn`

const watchEvery = 10 * time.Millisecond

func main() { lockproof.RunMany(newAdapter) }

func newAdapter() lockproof.Adapter[*held] {
	var client *pglock.Client
	return lockproof.Adapter[*held]{
		Name: "pglock", Lease: "renewed", LossCallback: true,
		Connect: func(env lockproof.Env) (err error) {
			client, err = connect(env)
			return err
		},
		TryAcquire: func(ctx context.Context, call *lockproof.Call) (*held, error) {
			lock, err := client.AcquireContext(ctx, call.Key, pglock.FailIfLocked())
			if errors.Is(err, pglock.ErrNotAcquired) && ctx.Err() == nil {
				return nil, lockproof.ErrHeld
			}
			return watch(call, lock, err)
		},
		Acquire: func(ctx context.Context, call *lockproof.Call) (*held, error) {
			lock, err := client.AcquireContext(ctx, call.Key)
			return watch(call, lock, err)
		},
		Release: func(ctx context.Context, h *held) error {
			h.releasing.Store(true)
			err := client.ReleaseContext(ctx, h.lock)
			if errors.Is(err, pglock.ErrLockAlreadyReleased) {
				return lockproof.ErrLost
			}
			return err
		},
	}
}

// held is an acquired lock.
type held struct {
	lock      *pglock.Lock
	releasing atomic.Bool
}

// watch reports a loss once IsReleased is true. That is only a flag, which a failed heartbeat or the release sets.
func watch(call *lockproof.Call, lock *pglock.Lock, err error) (*held, error) {
	if err != nil {
		return nil, err
	}
	h := &held{lock: lock}
	go func() {
		for !h.releasing.Load() && !lock.IsReleased() {
			time.Sleep(watchEvery)
		}
		if !h.releasing.Load() {
			call.Lost()
		}
	}()
	return h, nil
}

func connect(env lockproof.Env) (*pglock.Client, error) {
	db, err := sql.Open("postgres", "postgres://"+url.UserPassword(env.User, env.Password).String()+"@"+env.Address+"/postgres?sslmode=disable")
	if err != nil {
		return nil, err
	}
	if _, err := db.Exec(schema); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return pglock.New(db, pglock.WithLeaseDuration(env.TTL), pglock.WithHeartbeatFrequency(env.RenewEvery), pglock.WithOwner(env.Owner))
}
