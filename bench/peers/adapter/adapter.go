// Package adapter has the helpers shared by the adapters of lock libraries: connections
// that a crash can cut, and renewal for libraries that leave it to the caller.
package adapter

import (
	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/registry"
)

// Library is one client of a lock library.
type Library interface {
	subjects.Locker
	// Crash cuts the client's connections permanently, so that nothing is released or
	// renewed.
	Crash()
	// Close stops the client and its goroutines. It need not release held leases.
	Close()
}

// Client wraps a library's client. Its store operations are not counted.
func Client(l Library, s subjects.Settings) *bench.Client {
	return &bench.Client{Locker: l, Now: lock.SystemRuntime{}.Now, Poll: s.PollEvery, Kill: l.Crash, Close: l.Close}
}

// Subject returns a client of the named subject on a store that connects through dialer.
// closed closes the store.
func Subject(name string, store lock.Store, dialer *Dialer, closed func(), s subjects.Settings, o bench.ClientOptions) (*bench.Client, error) {
	subject, err := registry.Find(name)
	if err != nil {
		closed()
		return nil, err
	}
	c, err := bench.NewClient(subject, &backend.Connection{Store: store, Close: closed}, s, o)
	if err != nil {
		return nil, err
	}
	if kill := c.Kill; kill != nil {
		c.Kill = func() {
			kill()
			dialer.Cut()
		}
	}
	return c, nil
}

// Watching returns s for a lock whose waiters are notified rather than polling.
func Watching(s subjects.Settings) subjects.Settings {
	s.PollEvery = 0
	return s
}
