// Package models reimplements the protocols of published lock libraries as subjects, so that they
// can run in the simulator. A model is written from a description of its library. It sends the same
// requests, and promises only what the library documents. Begin with [NATSLock], which is the
// shortest model.
package models

import (
	"context"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// modelLease is the common part of the models' leases: no fencing token, no local deadline, a loss
// signal, a renewal task, and an idempotent release.
type modelLease struct {
	rt   lock.Runtime
	lost context.Context
	lose context.CancelCauseFunc
	work context.Context // canceled by the release
	stop context.CancelFunc
	join func() // waits for the renewal task, if any

	releasing *subject.Mutex // held during the requests of a release
	released  bool
}

func newModelLease(rt lock.Runtime) modelLease {
	l := modelLease{rt: rt, join: func() {}, releasing: subject.NewMutex(rt)}
	l.lost, l.lose = context.WithCancelCause(context.Background())
	l.work, l.stop = context.WithCancel(context.Background())
	return l
}

// startRenewal starts the renewal task, which must return when l.work is done.
func (l *modelLease) startRenewal(loop func()) { l.join = l.rt.Go(loop) }

// release stops the renewal task and calls free. Later calls do nothing.
func (l *modelLease) release(ctx context.Context, free func() error) error {
	if err := l.releasing.Lock(ctx); err != nil {
		return err
	}
	defer l.releasing.Unlock()
	if l.released {
		return nil
	}
	l.released = true
	l.stop()
	l.join()
	return free()
}

func (l *modelLease) Token() uint64                     { return 0 }
func (l *modelLease) ValidUntil() (time.Duration, bool) { return 0, false }
func (l *modelLease) Lost() context.Context             { return l.lost }

// randomID returns 128 random bits in hexadecimal, as a stand-in for a UUID.
func randomID(rt lock.Runtime) string {
	return fmt.Sprintf("%016x%016x", rt.Uint64(), rt.Uint64())
}
