//go:build unix

// A lock under test: flock(2) on a file. Put your library in its place, at the four marks.
//
// lockproof.Adapter lists what else an adapter can have: waiting, tokens, read locks, reentrancy.
package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"

	"github.com/lockproof/lockproof/adapters/go/lockproof"
)

func main() {
	lockproof.Run(lockproof.Adapter[*os.File]{
		Name: "flock in Go", Connect: connect, TryAcquire: tryAcquire, Release: release,
		Lease: "connection", // or "fixed" if it expires, "renewed" if it is renewed, "permanent" if it outlasts a crash
		// EDIT 4: if the library can tell a holder of a loss, set IsValid, or set LossCallback and
		// have the library call call.Lost.
	})
}

func connect(env lockproof.Env) error {
	// EDIT 1: connect to env.Address, and to no other address.
	if env.Directory == "" {
		return errors.New("this lock needs --backend none")
	}
	return nil
}

func tryAcquire(_ context.Context, call *lockproof.Call) (*os.File, error) {
	// EDIT 2: try once to acquire call.Key, for call.TTL. Return lockproof.ErrHeld if it is held.
	// If the lease expires and nothing renews it, add call.ValidFor(call.TTL).
	file, err := os.Create(filepath.Join(call.Directory, call.Key))
	if err != nil {
		return nil, err
	}
	err = syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		err = lockproof.ErrHeld
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

func release(_ context.Context, file *os.File) error {
	// EDIT 3: release what tryAcquire returned. Return lockproof.ErrLost if it was no longer held.
	return file.Close()
}
