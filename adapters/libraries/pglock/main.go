//go:build ignore

// Command pglock adapts cirello.io/pglock: a row in PostgreSQL that a heartbeat keeps changing.
package main

import (
	"context"
	"database/sql"
	"errors"
	"net/url"

	"cirello.io/pglock"

	"adapter/lockproof"
)

// schema is that of Client.CreateTable, which fails if the table exists.
const schema = `
CREATE TABLE IF NOT EXISTS locks (name VARCHAR(255) PRIMARY KEY, record_version_number BIGINT, data BYTEA, owner VARCHAR(255));
CREATE SEQUENCE IF NOT EXISTS locks_rvn`

func main() { lockproof.RunMany(newAdapter) }

func newAdapter() lockproof.Adapter[*pglock.Lock] {
	var client *pglock.Client
	return lockproof.Adapter[*pglock.Lock]{
		Name: "pglock", Lease: "renewed",
		Connect: func(env lockproof.Env) (err error) {
			client, err = connect(env)
			return err
		},
		TryAcquire: func(ctx context.Context, call *lockproof.Call) (*pglock.Lock, error) {
			lock, err := client.AcquireContext(ctx, call.Key, pglock.FailIfLocked())
			if errors.Is(err, pglock.ErrNotAcquired) && ctx.Err() == nil {
				err = lockproof.ErrHeld
			}
			return lock, err
		},
		Acquire: func(ctx context.Context, call *lockproof.Call) (*pglock.Lock, error) {
			return client.AcquireContext(ctx, call.Key)
		},
		IsValid: func(_ context.Context, lock *pglock.Lock) (bool, error) { return !lock.IsReleased(), nil },
		Release: func(ctx context.Context, lock *pglock.Lock) error {
			err := client.ReleaseContext(ctx, lock)
			if errors.Is(err, pglock.ErrLockAlreadyReleased) {
				return lockproof.ErrLost
			}
			return err
		},
	}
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
