// Package testbed opens the real stores that the commands let locks loose on,
// with the SDK and the server of each.
//
// A new kind of store is one file here and one line in sdkKinds.
//
// With the build tag lite only the stores are linked that need no SDK, and NATS:
// that halves the time in which the commands are compiled for the first time.
package testbed

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/lock"
)

// All lists the kinds of stores.
func All() []backend.Kind {
	return append([]backend.Kind{backend.Memory(), backend.File(), natsKind, natsClusterKind}, sdkKinds()...)
}

// Simulated lists the servers that run in the simulator.
func Simulated() []backend.Kind {
	return []backend.Kind{simNATSKind, simNATSClusterKind, simDynamoDBKind, simKubernetesKind}
}

// Find returns the kind of that name.
func Find(name string) (backend.Kind, error) {
	k, err := backend.Find(All(), name)
	if err != nil {
		err = fmt.Errorf("%w%s", err, LeftOut)
	}
	return k, err
}

// Faults of a Kind: on a network a proxy makes them.
const (
	wired      = "clock-offset,clock-rate,clock-jump,network,crash"
	replicated = wired + ",store-failover"
)

const defaultPing = 500 * time.Millisecond

func pingEvery(o backend.Options) time.Duration {
	if o.PingEvery <= 0 {
		return defaultPing
	}
	return o.PingEvery
}

// floorContainer is where the floors of a container lie that clients can watch.
func floorContainer(o backend.Options) string { return o.Namespace + "-floor" }

// retryPause is between two attempts to reach a server.
const retryPause = 20 * time.Millisecond

// keepTrying calls open until it succeeds, is refused or ctx ends; each call
// has so long.
func keepTrying[T any](ctx context.Context, each time.Duration, open func(ctx context.Context) (T, error)) (T, error) {
	for {
		try, cancel := context.WithTimeout(ctx, each)
		got, err := open(try)
		cancel()
		if err == nil || ctx.Err() != nil || errors.Is(err, lock.ErrRefused) {
			return got, err
		}
		select {
		case <-ctx.Done():
		case <-time.After(retryPause):
		}
	}
}

// cleanupTimeout bounds the removal of a container.
const cleanupTimeout = 5 * time.Second

// cleanup runs what removes a container, whatever became of the caller's
// context.
func cleanup(f func(ctx context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), cleanupTimeout)
	defer cancel()
	return f(ctx)
}
