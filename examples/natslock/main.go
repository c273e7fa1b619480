// Command natslock is a lock on a NATS key-value bucket as it is often written: Get, and if nobody holds the
// lock, Put. It uses nats.go as it is. As a program under test it runs in the simulator, with the real NATS
// server, where every run can be repeated:
//
//	go run ./cmd/locksim build ./examples/natslock
//	go run ./cmd/locksim run --backend sim:nats --subject wasm:natslock.wasm --seeds 50
package main

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/guest"
)

func main() { guest.Main(open) }

func open(env guest.Env) (guest.Locker, error) {
	conn, err := nats.Connect("nats://"+env.Server.Address, nats.Timeout(env.Settings.RequestTimeout),
		nats.MaxReconnects(-1), nats.ReconnectWait(env.Settings.PollEvery))
	if err != nil {
		return nil, err
	}
	js, err := jetstream.New(conn)
	if err == nil {
		ctx, cancel := context.WithTimeout(context.Background(), env.Settings.TTL)
		defer cancel()
		var bucket jetstream.KeyValue
		if bucket, err = js.KeyValue(ctx, env.Server.Namespace); err == nil {
			return &locker{env, bucket}, nil
		}
	}
	conn.Close()
	return nil, err
}

type locker struct {
	env    guest.Env
	bucket jetstream.KeyValue
}

// Acquire waits until nobody holds the lock, and takes it. Between the Get and the Put, others may do the same.
func (l *locker) Acquire(ctx context.Context, name string, o guest.Options) (guest.Lease, error) {
	for {
		entry, err := l.bucket.Get(ctx, name)
		if errors.Is(err, jetstream.ErrKeyNotFound) {
			if _, err := l.bucket.Put(ctx, name, []byte(l.env.Owner)); err != nil {
				return nil, err
			}
			held, end := context.WithCancelCause(context.Background())
			return &lease{l, name, held, end}, nil
		}
		if err != nil {
			return nil, err
		}
		if o.Try {
			return nil, &lock.HeldError{Name: name, Owner: string(entry.Value())}
		}
		select {
		case <-time.After(l.env.Settings.PollEvery):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

type lease struct {
	locker *locker
	name   string
	held   context.Context
	end    context.CancelCauseFunc
}

// Token returns 0: there are no fencing tokens.
func (l *lease) Token() uint64 { return 0 }

// ValidUntil returns false: the holder knows of no end.
func (l *lease) ValidUntil() (at time.Duration, bounded bool) { return 0, false }

// Lost returns a context that ends with the release: the lock does not notice a loss.
func (l *lease) Lost() context.Context { return l.held }

// Release deletes the key, whoever holds the lock now.
func (l *lease) Release(ctx context.Context) error {
	l.end(lock.ErrReleased)
	return l.locker.bucket.Delete(ctx, l.name)
}
