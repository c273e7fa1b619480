// Command natslock is a common but racy lock on a NATS key-value bucket: Get, and if the lock
// is free, Put. It uses nats.go and the adapter kit for Go. From the root of the repository:
//
//	locksim init --build examples/natslock --out bin
//	locksim probe --backend nats --subject exec:bin/natslock --only acquire/2/delay-request
//
// That probe shows the race on a real NATS server every time. It holds back one client's Put
// until another client has also found the lock free and has taken it. Without --only, all
// probes run.
//
// examples/gotest runs the same probe from go test.
package main

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/adapters/go/lockproof"
)

func main() { lockproof.RunMany(newAdapter) }

// newAdapter returns the adapter of one client. A lock that is held is represented by its key.
func newAdapter() lockproof.Adapter[string] {
	c := new(client)
	return lockproof.Adapter[string]{
		Name:    "Get, then Put, on NATS",
		Lease:   "permanent", // the key never expires
		Connect: c.connect, TryAcquire: c.tryAcquire, Release: c.release, Disconnect: func() { c.conn.Close() },
	}
}

type client struct {
	conn   *nats.Conn
	bucket jetstream.KeyValue
}

func (c *client) connect(env lockproof.Env) (err error) {
	c.conn, err = nats.Connect("nats://"+env.Address, nats.MaxReconnects(-1), nats.ReconnectWait(env.PollEvery))
	if err != nil {
		return err
	}
	js, err := jetstream.New(c.conn)
	if err == nil {
		c.bucket, err = js.KeyValue(context.Background(), env.Namespace)
	}
	if err != nil {
		c.conn.Close()
	}
	return err
}

// tryAcquire takes the lock if it is free. Another client can do the same between Get and Put.
func (c *client) tryAcquire(ctx context.Context, call *lockproof.Call) (key string, err error) {
	_, err = c.bucket.Get(ctx, call.Name)
	if err == nil {
		return "", lockproof.ErrHeld
	}
	if !errors.Is(err, jetstream.ErrKeyNotFound) {
		return "", err
	}
	_, err = c.bucket.PutString(ctx, call.Name, call.Owner)
	return call.Name, err
}

// release deletes the key, even if another client now holds the lock.
func (c *client) release(ctx context.Context, key string) error { return c.bucket.Delete(ctx, key) }
