// Command vaultlock adapts the unmodified DynamoDB lock that HashiCorp Vault uses to elect its
// active server, with Vault's own AWS SDK and HTTP client, to the adapter kit for Go. From the
// root of the repository:
//
//	locksim doctor --install dynamodb
//	locksim init --build examples/vaultlock --out bin
//	locksim run --backend dynamodb --subject exec:bin/vaultlock --ttl 15s --faults none
//
// It takes minutes, because Vault's lease is always 15s. The program in the directory confirm
// shows a bug of this lock: Unlock does not stop the renewals.
//
// Vault has its own license. Nothing else in this repository depends on it.
package main

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/vault/physical/dynamodb"
	"github.com/hashicorp/vault/sdk/physical"

	"github.com/lockproof/lockproof/adapters/go/lockproof"
)

// Each client is a process, because nothing but its exit stops all of Vault's goroutines.
func main() {
	c := new(client)
	lockproof.Run(lockproof.Adapter[*held]{
		Name: "Vault's lock on DynamoDB", Lease: "renewed", LossCallback: true, Promises: promises,
		Connect: c.connect, TryAcquire: c.try, Acquire: c.acquire,
		Release: func(_ context.Context, h *held) error {
			h.releasing.Store(true)
			return h.lock.Unlock()
		},
	})
}

// promises allows a holder to learn of a loss late, because it does not track its expiry.
func promises(env lockproof.Env) map[string]any {
	drift := dynamodb.DynamoDBLockTTL * time.Duration(env.MaxClockDriftPPM) / 1e6
	return map[string]any{"shortest_lease": (dynamodb.DynamoDBLockTTL - drift).String(), "fenced_only": true}
}

// held is an acquired lock.
type held struct {
	lock      physical.Lock
	releasing atomic.Bool
}

type client struct{ backend physical.HABackend }

// connect lets the backend create its own table.
func (c *client) connect(env lockproof.Env) error {
	backend, err := dynamodb.NewDynamoDBBackend(map[string]string{
		"endpoint": "http://" + env.Address, "table": env.Namespace + "-vault", "ha_enabled": "true",
		"access_key": env.User, "secret_key": env.Password,
	}, hclog.NewNullLogger())
	if err == nil {
		c.backend = backend.(physical.HABackend)
	}
	return err
}

// try stops Vault before its second attempt, because it cannot try just once.
func (c *client) try(ctx context.Context, call *lockproof.Call) (*held, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, dynamodb.DynamoDBLockRetryInterval*3/2, lockproof.ErrHeld)
	defer cancel()
	return c.acquire(ctx, call)
}

func (c *client) acquire(ctx context.Context, call *lockproof.Call) (*held, error) {
	lock, err := c.backend.LockWith(call.Name, call.Owner)
	if err != nil {
		return nil, err
	}
	lost, err := lock.Lock(ctx.Done())
	if err != nil {
		return nil, err
	}
	if lost == nil {
		return nil, context.Cause(ctx)
	}
	h := &held{lock: lock}
	go func() {
		<-lost // Vault closes it after a release too
		if !h.releasing.Load() {
			call.Lost()
		}
	}()
	return h, nil
}
