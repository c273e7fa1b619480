// Command vaultlock wraps the unmodified DynamoDB lock that HashiCorp Vault uses to elect
// its active server, with Vault's own AWS SDK and HTTP client. It runs in the simulator,
// where every run is reproducible:
//
//	go run ./cmd/locksim init --build ./examples/vaultlock --wasm-tags nacl
//	go run ./cmd/locksim run --backend sim:dynamodb --subject wasm:vaultlock.wasm --ttl 15s --duration 2m --clients 3 --faults clock-offset --seed 1
//
// The run finds what Vault's documentation warns of: a lease expires at a wall-clock time, so
// a server whose clock is ahead takes a held lock. It can even do so after Unlock, which does
// not stop the renewals; then the lock is never granted again (renewed-after-release.json is
// the smallest such run).
//
// Vault has its own license. Nothing else in this repository depends on it.
//
// The build tag is for go-sockaddr, which Vault imports. It supports systems without a routing
// table, but does not know about WASI.
package main

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/vault/physical/dynamodb"
	"github.com/hashicorp/vault/sdk/physical"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/guest"
	"github.com/lockproof/lockproof/subjects"
)

func main() {
	guest.Run(subjects.Subject{Name: "Vault's lock on DynamoDB", New: open, RealServer: true, LossSignal: true, Promises: promises})
}

// promises allows a holder to learn of a loss late, because it does not track its expiry. The
// ttl is fixed, and renewals cannot be observed.
func promises(s subjects.Settings) history.Promises {
	lease := history.LeasePromises(dynamodb.DynamoDBLockTTL, s.MaxClockDriftPPM)
	return history.Promises{ShortestLease: lease.ShortestLease, FencedOnly: true}
}

// open lets the backend create its own table. Its ordinary dialer reaches the simulated
// network.
func open(env guest.Env) (guest.Locker, error) {
	backend, err := dynamodb.NewDynamoDBBackend(map[string]string{
		"endpoint": "http://" + env.Server.Address, "table": env.Server.Namespace + "-vault", "ha_enabled": "true",
		"access_key": env.Server.User, "secret_key": env.Server.Password,
	}, hclog.NewNullLogger())
	if err != nil {
		return nil, err
	}
	return locker{backend.(physical.HABackend), env.Owner}, nil
}

type locker struct {
	backend physical.HABackend
	owner   string
}

var errGaveUp = errors.New("the lock was not granted at the first try")

// Acquire waits for the lock. Vault cannot try just once, so o.Try stops it before its second attempt.
func (l locker) Acquire(ctx context.Context, name string, o guest.Options) (guest.Lease, error) {
	if o.Try {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, dynamodb.DynamoDBLockRetryInterval*3/2, errGaveUp)
		defer cancel()
	}
	mine, err := l.backend.LockWith(name, l.owner)
	if err != nil {
		return nil, err
	}
	lost, err := mine.Lock(ctx.Done())
	if lost == nil {
		return nil, errors.Join(err, context.Cause(ctx))
	}
	active, end := context.WithCancelCause(context.Background())
	go func() {
		<-lost // after a release, too
		end(lock.ErrLost)
	}()
	return lease{mine, active, end}, nil
}

// lease lasts while a server is the active one.
type lease struct {
	lock   physical.Lock
	active context.Context
	end    context.CancelCauseFunc
}

// Token returns 0: there are no fencing tokens.
func (lease) Token() uint64 { return 0 }

// ValidUntil returns false: the holder knows no expiry.
func (lease) ValidUntil() (at time.Duration, bounded bool) { return 0, false }

// Lost returns a context that is done once the holder sees that it has lost the lock.
func (l lease) Lost() context.Context { return l.active }

// Release deletes the row if it is still the holder's.
func (l lease) Release(context.Context) error {
	l.end(lock.ErrReleased)
	return l.lock.Unlock()
}
