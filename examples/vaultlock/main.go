// Command vaultlock is the lock by which servers of HashiCorp Vault elect the active one on DynamoDB, as it is, with its
// AWS SDK and its own HTTP client. As a program under test it runs in the simulator, where every run can be repeated:
//
//	go run ./cmd/locksim build ./examples/vaultlock --wasm-tags nacl
//	go run ./cmd/locksim run --backend sim:dynamodb --subject wasm:vaultlock.wasm --ttl 15s --duration 2m --clients 3 --faults clock-offset --seed 1
//
// It finds what Vault's documentation warns of: the end of a lease is a time of day, so a server whose clock is ahead takes
// a lock that is held. It can even do so after Unlock, which does not stop the renewals: then nobody is granted the lock any
// more (renewed-after-release.json is the smallest such run).
//
// Vault has a license of its own; nothing else in this repository depends on it.
//
// The tag is for go-sockaddr, which Vault imports: it has a file for systems without a routing table, but does not know of WASI.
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
	guest.Run(subjects.Subject{Name: "Vault's lock on DynamoDB", New: open, RealServer: true, Promises: promises})
}

// promises allows a holder to learn of a loss late, as it does not count the time. A lease has a fixed length, and its
// renewals cannot be seen from here.
func promises(s subjects.Settings) history.Promises {
	lease := history.LeasePromises(dynamodb.DynamoDBLockTTL, s.MaxClockDriftPPM)
	return history.Promises{ShortestLease: lease.ShortestLease, FencedOnly: true}
}

// open lets the backend make a table of its own. It dials as it always does, and so reaches the simulated network.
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

// Acquire waits for the lock. It cannot try once; with o.Try it is stopped before its second try.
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

// lease is the time in which a server is the active one.
type lease struct {
	lock   physical.Lock
	active context.Context
	end    context.CancelCauseFunc
}

// Token returns 0: there are no fencing tokens.
func (lease) Token() uint64 { return 0 }

// ValidUntil returns false: the holder knows of no end.
func (lease) ValidUntil() (at time.Duration, bounded bool) { return 0, false }

// Lost returns a context that ends when the holder has read that the lock is no longer its own.
func (l lease) Lost() context.Context { return l.active }

// Release deletes the row if it is still the holder's.
func (l lease) Release(context.Context) error {
	l.end(lock.ErrReleased)
	return l.lock.Unlock()
}
