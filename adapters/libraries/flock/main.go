//go:build ignore

// Command flock adapts github.com/gofrs/flock: the operating system's lock on a file.
package main

import (
	"context"
	"path/filepath"

	"github.com/gofrs/flock"

	"adapter/lockproof"
)

func main() { lockproof.RunMany(newAdapter) }

func newAdapter() lockproof.Adapter[*flock.Flock] {
	return lockproof.Adapter[*flock.Flock]{
		Name: "gofrs/flock", Lease: "connection", Shared: true,
		TryAcquire: func(_ context.Context, call *lockproof.Call) (*flock.Flock, error) {
			lock := flock.New(filepath.Join(call.Directory, call.Key))
			try := lock.TryLock
			if call.Shared {
				try = lock.TryRLock
			}
			held, err := try()
			if err == nil && !held {
				err = lockproof.ErrHeld
			}
			return lock, err
		},
		Release: func(_ context.Context, lock *flock.Flock) error { return lock.Unlock() },
	}
}
