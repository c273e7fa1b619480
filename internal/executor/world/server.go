package world

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
)

// A Server is an open backend, on which live worlds are created. They may run side by side.
type Server struct {
	kind      backend.Kind
	instance  backend.Instance
	namespace string           // holds the data of the runs
	secrets   *redact.Redactor // for messages from the server, its client library and the subject
	pool      pool
	// closing counts the worlds that wait to close their proxies.
	closing sync.WaitGroup
}

// ErrOpen is wrapped by the error for a backend that could not be opened, as when its server does not start in time.
var ErrOpen = errors.New("cannot open backend")

// OpenServer opens the scenario's backend, which must be one of kinds, with a new namespace. The caller must call Close.
func OpenServer(ctx context.Context, subject subjects.Subject, s scenario.Scenario, kinds []backend.Kind) (*Server, error) {
	k, err := backend.Find(kinds, s.Backend)
	switch {
	case err != nil:
		return nil, err
	case k.NeedsSDK && (!subject.RealServer || k.Open == nil):
		return nil, fmt.Errorf("subject %s needs the store of backend %s, which is in package testbed/sdk", s.Subject, s.Backend)
	case k.NoStore && !subject.RealServer:
		return nil, errNeedsStore(s)
	}
	o := backend.Options{Namespace: fmt.Sprintf("lockproof-%016x", lock.SystemRuntime{}.Uint64()), PingEvery: s.TTL.D() / 2}
	o.ClockFaults = s.Probe != nil && subject.RealServer // a lock.Store never depends on the server's clock
	if subject.Application != nil {                      // each probe has a server of its own
		o.ClockFaults = s.Probe.Fault.Effect == fault.StoreClock
	}
	if subject.BucketTTL {
		o.Expiry = s.TTL.D()
	}
	server := &Server{kind: k, namespace: o.Namespace, secrets: redact.FromProcess()}
	if server.instance, err = k.Open(ctx, o); err != nil {
		return nil, server.MaskError(fmt.Errorf("%w %s: %w", ErrOpen, s.Backend, err))
	}
	if subject.RealServer && server.instance.Address(0) == "" && backend.Directory(server.instance) == "" {
		err := fmt.Errorf("backend %s has no network address for a proxy, which subject %s needs because it uses its own client library", s.Backend, s.Subject)
		return nil, errors.Join(err, server.Close())
	}
	return server, nil
}

// MaskError returns err without the secrets of the process and the server.
func (s *Server) MaskError(err error) error { return s.secrets.Error(err) }

// Close ends the shared processes, and closes the backend. Its worlds must be closed.
func (s *Server) Close() error {
	s.pool.close()
	s.closing.Wait()
	if err := s.instance.Close(); err != nil {
		return s.MaskError(fmt.Errorf("backend %s: %w", s.kind.Name, err))
	}
	return nil
}

func errNeedsStore(s scenario.Scenario) error {
	return fmt.Errorf("subject %s needs a store, and backend %s has none: it is for a lock that makes its own connections, such as a program (exec:COMMAND)",
		s.Subject, s.Backend)
}

// rawStore returns store with the unconditional writes that the subject needs, or an error.
// If the store has none and the subject needs none, they always fail.
func rawStore(s scenario.Scenario, subject subjects.Subject, store lock.Store) (subjects.RawStore, error) {
	if store == nil {
		if !subject.RealServer {
			return nil, errNeedsStore(s)
		}
		return subjects.CASOnly(noStore{}), nil // the subject makes its own connections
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

// noStore stands in for the store of a backend that has none. Every call fails.
type noStore struct{}

var errNoStore = fmt.Errorf("this backend has no store; use Env.Server: %w", lock.ErrRefused)

// Get implements lock.Store.
func (noStore) Get(context.Context, string) (lock.Record, error) { return lock.Record{}, errNoStore }

// CompareAndSwap implements lock.Store.
func (noStore) CompareAndSwap(context.Context, string, lock.Revision, []byte) (lock.Revision, error) {
	return "", errNoStore
}

// Delete implements lock.Store.
func (noStore) Delete(context.Context, string, lock.Revision) error { return errNoStore }
