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
	"github.com/lockproof/lockproof/locktest/subject"
)

// A Server is an open backend, on which [Server.NewLive] creates live worlds. Several worlds may
// run on one Server at the same time.
type Server struct {
	kind     backend.Kind
	instance backend.Instance
	// namespace names the bucket, table or directory that contains the data of all worlds on this
	// Server.
	namespace string
	// options are those with which the backend was opened.
	options backend.Options
	// secrets masks passwords and tokens in messages from the server, from the server's client library
	// and from the subject.
	secrets *redact.Redactor
	// pool has the child processes that the clients of several worlds share.
	pool pool
	// closing counts the worlds that have been closed, but whose proxies are still open. A shared
	// process outlives a world and may go on connecting to that world's proxies, so the proxies stay
	// open until the process has ended.
	closing sync.WaitGroup
	// wanted is backend.Options.Wanted, and abandon ends it.
	wanted  context.Context
	abandon context.CancelFunc
}

// ErrOpen is wrapped by the error of [OpenServer] if the backend could not be opened, for example
// because its server did not start in time.
var ErrOpen = errors.New("cannot open backend")

// OpenServer opens the backend that the scenario names, with a new namespace for the data. The
// parameter kinds lists the available backends; see backend.Find. f is the fault that the first run
// will inject, or zero. OpenServer returns an error if the subject cannot run on that backend. If
// OpenServer succeeds, the caller must close the Server.
func OpenServer(ctx context.Context, subject subjects.Subject, s scenario.Scenario, f fault.Fault, kinds []backend.Kind) (*Server, error) {
	k, err := backend.Find(kinds, s.Backend)
	switch {
	case err != nil:
		return nil, err
	case k.NeedsSDK && (!subject.RealServer || k.Open == nil):
		return nil, fmt.Errorf("subject %s needs the store of backend %s, which is in package testbed/sdk",
			s.Subject, s.Backend)
	case k.NoStore && !subject.RealServer:
		return nil, errNeedsStore(s)
	}
	o := backend.Options{
		Namespace: fmt.Sprintf("lockproof-%016x", lock.SystemRuntime{}.Uint64()),
		PingEvery: s.TTL.D() / 2,
	}
	// A server whose clock can be set starts twice and is traced, so ask for one only if two conditions
	// hold. The server must be for the probes that disturb it, which have a server to themselves. And
	// the subject must open its own connections (RealServer), because a lock that uses a Store never
	// depends on the server's clock.
	o.ClockFaults = f.Target == fault.Store && subject.RealServer
	// Each probe of an application has a server to itself, which needs a settable clock only if
	// the probe's fault sets that clock.
	if subject.Application != nil {
		o.ClockFaults = f.Effect == fault.StoreClock
	}
	if subject.BucketTTL {
		o.Expiry = s.TTL.D()
	}
	server := &Server{kind: k, namespace: o.Namespace, secrets: redact.FromProcess()}
	server.wanted, server.abandon = context.WithCancel(context.Background())
	o.Wanted = server.wanted
	server.options = o
	if server.instance, err = k.Open(ctx, o); err != nil {
		return nil, server.MaskError(fmt.Errorf("%w %s: %w", ErrOpen, s.Backend, err))
	}
	if subject.RealServer && server.instance.Address(0) == "" && backend.Directory(server.instance) == "" {
		err := fmt.Errorf("backend %s has no network address for a proxy, "+
			"which subject %s needs because it uses its own client library", s.Backend, s.Subject)
		return nil, errors.Join(err, server.Close())
	}
	return server, nil
}

// Abandon makes the faults of the server stop waiting for it to shut down or to start. The server may stay
// down, so all that remains is to close it. Abandon may be called on any goroutine.
func (s *Server) Abandon() { s.abandon() }

// Abandoned reports whether Abandon has been called.
func (s *Server) Abandoned() bool { return s.wanted.Err() != nil }

// MaskError returns an error like err whose message hides the secrets of this process and of the
// server.
func (s *Server) MaskError(err error) error { return s.secrets.Error(err) }

// Close kills the shared processes and closes the backend. All worlds on the server must have been
// closed.
func (s *Server) Close() error {
	s.pool.close()
	s.closing.Wait()
	if err := s.instance.Close(); err != nil {
		return s.MaskError(fmt.Errorf("backend %s: %w", s.kind.Name, err))
	}
	return nil
}

// errNeedsStore returns the error for a subject that uses a Store on a backend that has none.
func errNeedsStore(s scenario.Scenario) error {
	return fmt.Errorf("subject %s needs a store, and backend %s has none: "+
		"it is for a lock that makes its own connections, such as a program (exec:COMMAND)",
		s.Subject, s.Backend)
}

// rawStore returns the given store as a subject.RawStore, which adds unconditional writes to
// lock.Store. It returns an error if the subject needs a kind of write that the store lacks.
//
// The given store is nil if the backend has no Store, or if the subject is a program or an
// application. Only a subject that opens its own connections can do without a Store.
func rawStore(s scenario.Scenario, tested subjects.Subject, store lock.Store) (subject.RawStore, error) {
	if store == nil {
		if !tested.RealServer {
			return nil, errNeedsStore(s)
		}
		return subjects.CASOnly(noStore{}), nil // the subject makes its own connections
	}
	if _, ok := store.(subject.ConditionalStore); tested.ValueConditions && !ok {
		return nil, fmt.Errorf("backend %s has no writes that depend on the value, which subject %s needs; "+
			"the simulator has them", s.Backend, s.Subject)
	}
	if raw, ok := store.(subject.RawStore); ok {
		return raw, nil
	}
	if tested.Raw {
		return nil, fmt.Errorf("backend %s has no unconditional writes, which subject %s needs", s.Backend, s.Subject)
	}
	// The store has no unconditional writes, and the subject needs none. Any such write will fail.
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
