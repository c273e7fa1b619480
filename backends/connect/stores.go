// Package connect opens the store that a user names, for real work: it starts no
// server and removes nothing, and a missing bucket, table or collection is created
// and stays.
//
// It links the client libraries and no server, because a program that holds a lock
// stays in memory for as long as the lock is held. Package targets is its counterpart
// for tests and measurements.
package connect

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/lockproof/lockproof/backends/file"
	"github.com/lockproof/lockproof/lock"
)

// Kind is a kind of store.
type Kind struct {
	// Name is the value for --backend; package targets uses the same names.
	Name string
	// Server says what Options.Server is.
	Server string
	// Variable is the environment variable that is used if Options.Server is empty.
	// The client library may read others, for credentials.
	Variable string
	// Container says what Options.Container is, and its default.
	Container string
	// Open connects to the store. ctx bounds only that. The caller calls hangUp, after
	// which requests fail. An error that matches lock.ErrRefused will come again.
	Open func(ctx context.Context, o Options) (store lock.Store, hangUp func(), err error)
}

// Options say which store it is. The zero value is the one that the environment names,
// with the default container.
type Options struct {
	Server    string
	Container string
	// Existing: a missing container is an error, and not created.
	Existing bool
	// PingEvery is how often a client library that can do so checks an idle connection;
	// it gives the connection up after two checks without an answer. Default 1 s.
	PingEvery time.Duration
}

// defaultContainer is the name of the bucket, table or collection of locks.
const defaultContainer = "locks"

// All lists the kinds of stores.
func All() []Kind { return append([]Kind{fileKind, natsKind}, sdkKinds()...) }

// Find returns the kind with the given name.
func Find(name string) (Kind, error) {
	var names []string
	for _, k := range All() {
		if k.Name == name {
			return k, nil
		}
		names = append(names, k.Name)
	}
	return Kind{}, fmt.Errorf("unknown backend %q; there are %s%s", name, strings.Join(names, ", "), leftOut)
}

// complete fills in what the user left to the environment and to the defaults.
func (o Options) complete(variable string) Options {
	if o.Server == "" && variable != "" {
		o.Server = os.Getenv(variable)
	}
	if o.Container == "" {
		o.Container = defaultContainer
	}
	if o.PingEvery <= 0 {
		o.PingEvery = time.Second
	}
	return o
}

// openOrCreate opens a container. It is created only after open has refused, since many
// who may use one may not create it.
func openOrCreate[T any](o Options, open func() (T, error), create func() error) (T, error) {
	opened, err := open()
	if o.Existing || !errors.Is(err, lock.ErrRefused) {
		return opened, err
	}
	if failed := create(); failed != nil {
		return opened, fmt.Errorf("%w; and it could not be created: %w", err, failed)
	}
	return open()
}

var fileKind = Kind{
	Name: "file", Server: "not used", Container: "an existing directory on a disk of this host; required",
	Open: func(_ context.Context, o Options) (lock.Store, func(), error) {
		if o.Server != "" {
			return nil, nil, fmt.Errorf("a directory has no server, but %q was given", o.Server)
		}
		if o.Container == "" {
			return nil, nil, errors.New("no directory is named; give one with --container")
		}
		store, err := file.Open(o.Container, file.Config{})
		if err != nil {
			return nil, nil, err
		}
		return store, func() { _ = store.Close() }, nil
	},
}
