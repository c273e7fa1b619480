// Package adapter is what the lock libraries under comparison have in common: a
// client's connections, which a crash cuts, and renewals for a library that leaves
// them to its user.
package adapter

import (
	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/registry"
)

// Library is one process's use of a library.
type Library interface {
	subjects.Locker
	// Crash cuts the client's connections for good, as the end of its process
	// does: nothing is released, and nothing renewed any more.
	Crash()
	// Close ends the client and all that it started. Leases that it holds may
	// be left to run out.
	Close()
}

// Client is a client of a library, of which nothing but its locks can be seen.
func Client(l Library, s subjects.Settings) *bench.Client {
	return &bench.Client{Locker: l, Now: lock.SystemRuntime{}.Now, Poll: s.PollEvery, Kill: l.Crash, Close: l.Close}
}

// Subject is a client of one of our subjects on a store whose connections are
// line's. closed hangs up.
func Subject(name string, store lock.Store, line *Line, closed func(), s subjects.Settings, o bench.ClientOptions) (*bench.Client, error) {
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
			line.Cut()
		}
	}
	return c, nil
}

// Watching are settings where the server tells waiting clients of a change.
func Watching(s subjects.Settings) subjects.Settings {
	s.PollEvery = 0
	return s
}
