// Package mylock is a user's module, with a lock on NATS that never expires.
package mylock

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/locktest"
	"github.com/lockproof/lockproof/locktest/subject"
	_ "github.com/lockproof/lockproof/testbed"
)

type locker struct {
	bucket jetstream.KeyValue
	poll   time.Duration
}

func open(env subject.Env) (subject.Locker, error) {
	conn, err := nats.Connect(env.Server.Address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(env.Server.Lifetime, conn.Close)
	js, err := jetstream.New(conn)
	if err != nil {
		return nil, err
	}
	bucket, err := js.KeyValue(env.Server.Lifetime, env.Server.Namespace)
	return locker{bucket, env.Settings.PollEvery}, err
}

func (l locker) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	for {
		// An abandoned request could create a key that nobody deletes.
		revision, err := l.bucket.Create(context.WithoutCancel(ctx), name, nil)
		switch {
		case err == nil:
			return &lease{l.bucket, name, revision}, nil
		case !errors.Is(err, jetstream.ErrKeyExists):
			return nil, err
		case o.Try:
			return nil, &subject.HeldError{Name: name}
		}
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(l.poll):
		}
	}
}

type lease struct {
	bucket   jetstream.KeyValue
	name     string
	revision uint64
}

func (l *lease) Token() uint64                   { return l.revision }
func (*lease) ValidUntil() (time.Duration, bool) { return 0, false }
func (*lease) Lost() context.Context             { return context.Background() }

func (l *lease) Release(ctx context.Context) error {
	return l.bucket.Delete(context.WithoutCancel(ctx), l.name, jetstream.LastRevision(l.revision))
}

func TestLock(t *testing.T) {
	spec := subject.Spec{Name: "mylock", RealServer: true, Contract: subject.Contract{Lease: subject.Permanent}, New: open}
	locktest.Run(t, spec, locktest.On("nats"), locktest.Faults("none"), locktest.Duration(5*time.Second))
}
