// Command natslock is a common but racy lock on a NATS key-value bucket: Get, and if the lock
// is free, Put. It uses nats.go unmodified. It runs against the real NATS server in the
// simulator, where every run is reproducible:
//
//	go run ./cmd/locksim init --build ./examples/natslock
//	go run ./cmd/locksim probe --backend sim:nats --subject wasm:natslock.wasm
//	go run ./cmd/locksim run --backend sim:nats --subject wasm:natslock.wasm --seeds 50
//
// examples/gotest does the same from go test.
package main

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/guest"
	"github.com/lockproof/lockproof/subjects"
)

func main() {
	guest.Run(subjects.Subject{Name: "natslock", New: open, RealServer: true, Promises: promises})
}

// promises says that the key never expires, so that probes do not wait for a crashed holder's lock.
func promises(subjects.Settings) history.Promises {
	return history.Promises{ShortestLease: history.Forever}
}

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

// Acquire waits until the lock is free and takes it. Another client can do the same between Get and Put.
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

// ValidUntil returns false: the holder knows no expiry.
func (l *lease) ValidUntil() (at time.Duration, bounded bool) { return 0, false }

// Lost returns a context that is done only on release: this lock does not detect loss.
func (l *lease) Lost() context.Context { return l.held }

// Release deletes the key, even if another client now holds the lock.
func (l *lease) Release(ctx context.Context) error {
	l.end(lock.ErrReleased)
	return l.locker.bucket.Delete(ctx, l.name)
}
