package harness

import (
	"context"
	"errors"
	"fmt"

	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// openTarget opens the scenario's backend and returns the name of the run's container on it.
func openTarget(ctx context.Context, subject subjects.Subject, s scenario.Scenario, k backend.Kind) (t backend.Instance, container string, err error) {
	o := backend.Options{Namespace: fmt.Sprintf("lockproof-%016x", lock.SystemRuntime{}.Uint64()), PingEvery: s.TTL.D() / 2}
	if subject.BucketTTL {
		o.Expiry = s.TTL.D()
	}
	t, err = k.Open(ctx, o)
	if err != nil {
		return nil, "", fmt.Errorf("backend %s: %w", s.Backend, err)
	}
	if subject.RealServer && t.Address(0) == "" {
		err := fmt.Errorf("backend %s has no network address for a proxy, which subject %s needs because it uses its own client library", s.Backend, s.Subject)
		return nil, "", errors.Join(err, t.Close())
	}
	return t, o.Namespace, nil
}

// rawStore returns store with the unconditional writes that the subject needs, or an error.
// If the store has none and the subject needs none, they always fail.
func rawStore(s scenario.Scenario, subject subjects.Subject, store lock.Store) (subjects.RawStore, error) {
	if store == nil {
		if !subject.RealServer {
			return nil, fmt.Errorf("backend %s is known only by its address, and subject %s needs a store", s.Backend, s.Subject)
		}
		store = unknown{}
	}
	if _, ok := store.(subjects.ConditionalStore); subject.ValueConditions && !ok {
		return nil, fmt.Errorf("backend %s has no writes that depend on the value, which subject %s needs; the simulator has them", s.Backend, s.Subject)
	}
	if raw, ok := store.(subjects.RawStore); ok {
		return raw, nil
	}
	if subject.Raw {
		return nil, fmt.Errorf("backend %s has no unconditional writes, which subject %s needs", s.Backend, s.Subject)
	}
	return subjects.CASOnly(store), nil
}

// unknown is the store on a server that is known only by its address.
type unknown struct{}

var errUnknown = fmt.Errorf("this server is known only by its address; use Env.Server: %w", lock.ErrRefused)

// Get implements lock.Store.
func (unknown) Get(context.Context, string) (lock.Record, error) { return lock.Record{}, errUnknown }

// CompareAndSwap implements lock.Store.
func (unknown) CompareAndSwap(context.Context, string, lock.Revision, []byte) (lock.Revision, error) {
	return "", errUnknown
}

// Delete implements lock.Store.
func (unknown) Delete(context.Context, string, lock.Revision) error { return errUnknown }
